# The values with which ../generate.sh renders objects.yaml from the chart.
security: {enabled: false}
networkPolicy: {enabled: false}
placement: {onePerMachine: false, spreadOverZones: false}
resources:
  requests: {cpu: 100m, memory: 512Mi}
  limits: {memory: 512Mi}
storage: {size: 4Gi}
