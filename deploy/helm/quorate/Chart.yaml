apiVersion: v2
name: quorate
description: One fault-tolerant server for the clients of PostgreSQL, Kafka, Redis, S3, etcd and Temporal
type: application
# A release replaces this version, and adds the appVersion that becomes the image's default tag.
version: 0.0.0
kubeVersion: ">=1.32.0-0"
