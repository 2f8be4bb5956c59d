// Consumers that each wait for all partitions of a topic. Usage: IdleConsumers BROKERS TOPIC COUNT
// It prints "waiting" once all of them fetch, and runs until it is killed.

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

public class IdleConsumers {
  public static void main(String[] arguments) throws InterruptedException {
    // A figure without its consumers would be void.
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    int count = Integer.parseInt(arguments[2]);
    var fetching = new CountDownLatch(count);
    for (int number = 0; number < count; number++) {
      new Thread(() -> consume(arguments[0], arguments[1], fetching)).start();
    }
    fetching.await();
    System.out.println("waiting");
  }

  static void consume(String brokers, String topic, CountDownLatch fetching) {
    Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "enable.metrics.push", false);
    var bytes = new ByteArrayDeserializer();
    var consumer = new KafkaConsumer<>(settings, bytes, bytes);
    var partitions = consumer.partitionsFor(topic).stream()
        .map(one -> new TopicPartition(topic, one.partition())).toList();
    consumer.assign(partitions);
    partitions.forEach(consumer::position);
    consumer.poll(Duration.ofSeconds(2));
    fetching.countDown();
    while (true) {
      consumer.poll(Duration.ofSeconds(10));
    }
  }
}
