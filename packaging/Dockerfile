# An image around the binary of `cargo xtask package`:
#
#   cargo xtask package
#   docker build -f packaging/Dockerfile -t quorate target/package
#   docker run -p 2379:2379 -v quorate:/var/lib/quorate quorate
#
# That serves etcd clients without a password. docs/operate/containers.md has the other ways to run it.
#
# The base must not be older than the system on which the binary was built.
ARG BASE=debian:stable-slim
FROM $BASE
# The archive needs the CA certificates to reach a store by HTTPS. The Helm chart's hooks need curl and jq.
RUN apt-get update && \
    apt-get install --yes --no-install-recommends ca-certificates curl jq && \
    rm -rf /var/lib/apt/lists/*
RUN useradd --system --home-dir /var/lib/quorate quorate && \
    install -d -o quorate -g quorate -m 700 /var/lib/quorate
COPY --chmod=755 quorate /usr/bin/quorate
USER quorate
WORKDIR /var/lib/quorate
VOLUME /var/lib/quorate
ENV QUORATE_DATA_DIR=/var/lib/quorate QUORATE_ETCD=0.0.0.0:2379
EXPOSE 2379 2380 2385 5432 5433 6379 7000 7233 9000 9092 26379
ENTRYPOINT ["/usr/bin/quorate"]
CMD ["start"]
