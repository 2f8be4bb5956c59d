apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  template:
    spec:
      # Machines without this label get no member.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app.kubernetes.io/name: quorate}
      containers:
        - name: quorate
          env:
            - {name: QUORATE_INITIAL_ROOT_PASSWORD_FILE, value: /etc/quorate/root-password}
            - {name: QUORATE_CERT_FILE, value: /etc/quorate/node.pem}
            - {name: QUORATE_KEY_FILE, value: /etc/quorate/node-key.pem}
            - {name: QUORATE_PEER_CERT_FILE, value: /etc/quorate/node.pem}
            - {name: QUORATE_PEER_KEY_FILE, value: /etc/quorate/node-key.pem}
            - {name: QUORATE_PEER_TRUSTED_CA_FILE, value: /etc/quorate/ca.pem}
            # For commands that run in the pod.
            - {name: QUORATE_CACERT, value: /etc/quorate/ca.pem}
          volumeMounts:
            - {name: secret, mountPath: /etc/quorate, readOnly: true}
      volumes:
        # A renewed certificate reaches running pods by itself. The mode is 0440.
        - name: secret
          secret: {secretName: quorate, defaultMode: 288}
