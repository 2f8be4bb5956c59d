"""confluent-kafka's tests import trivup, which downloads and starts Kafka. They use BROKERS instead."""

import sys
import types

stand_in = types.ModuleType("trivup.clusters.KafkaCluster")
stand_in.__dict__["KafkaCluster"] = None
sys.modules[stand_in.__name__] = stand_in
