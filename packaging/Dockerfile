# An image around the binary of `cargo xtask package`:
#
#   cargo xtask package
#   docker build -f packaging/Dockerfile -t quorate target/package
#   docker run -p 2379:2379 -v quorate:/var/lib/quorate quorate
#
# Other protocols are off until they have an address, as with -e QUORATE_REDIS=0.0.0.0:6379 and
# -e QUORATE_ADVERTISE_REDIS=HOST:6379. The same holds for KAFKA, POSTGRES, TEMPORAL and WEB.
#
# The base must not be older than the system on which the binary was built.
FROM debian:stable-slim
RUN useradd --system --home-dir /var/lib/quorate quorate && \
    install -d -o quorate -g quorate -m 700 /var/lib/quorate
COPY --chmod=755 quorate /usr/bin/quorate
USER quorate
VOLUME /var/lib/quorate
ENV QUORATE_DATA_DIR=/var/lib/quorate QUORATE_ETCD=0.0.0.0:2379
EXPOSE 2379
ENTRYPOINT ["/usr/bin/quorate"]
CMD ["start"]
