import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A cluster whose nodes can be killed, and numbers in its topics. */
final class Nodes {
    private static final int PARTITIONS = 3;
    private static final long WAIT_MS = 180_000;

    final String endpoints;
    private final Map<String, Long> processes = new HashMap<>();

    /** Each node is given as HOST:PORT=PROCESS. */
    Nodes(List<String> nodes) {
        for (String node : nodes) {
            String[] parts = node.split("=");
            processes.put(parts[0], Long.valueOf(parts[1]));
        }
        endpoints = String.join(",", processes.keySet());
    }

    Properties settings() {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", endpoints);
        return settings;
    }

    void create(String... topics) throws Exception {
        List<NewTopic> wanted = new ArrayList<>();
        for (String topic : topics) {
            wanted.add(new NewTopic(topic, PARTITIONS, (short) 3));
        }
        try (Admin admin = Admin.create(settings())) {
            admin.createTopics(wanted).all().get(30, TimeUnit.SECONDS);
        }
    }

    /** Kills the node that leads the first partition of a topic. */
    void killLeader(String topic) throws Exception {
        try (Admin admin = Admin.create(settings())) {
            var described = admin.describeTopics(List.of(topic)).allTopicNames().get(30, TimeUnit.SECONDS);
            Node leader = described.get(topic).partitions().get(0).leader();
            long process = processes.get(leader.host() + ":" + leader.port());
            ProcessHandle.of(process).orElseThrow().destroyForcibly();
        }
    }

    void write(String topic, int from, int to) {
        try (var producer = new KafkaProducer<>(settings(), new StringSerializer(), new StringSerializer())) {
            for (int number = from; number < to; number++) {
                producer.send(new ProducerRecord<>(topic, "" + number % 100, "" + number));
            }
        }
    }

    /** Fails unless readers of committed records see each number below {@code count} exactly once. */
    void expectOnce(String topic, int count) {
        List<TopicPartition> partitions = new ArrayList<>();
        for (int partition = 0; partition < PARTITIONS; partition++) {
            partitions.add(new TopicPartition(topic, partition));
        }
        Properties settings = settings();
        settings.put("isolation.level", "read_committed");
        long end = System.currentTimeMillis() + WAIT_MS;
        BitSet seen = new BitSet(count);
        int read = 0;
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            while (seen.cardinality() < count || !isAtEnd(consumer, partitions)) {
                if (System.currentTimeMillis() > end) {
                    throw new AssertionError(seen.cardinality() + " of " + count + " numbers arrived");
                }
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
                    seen.set(Integer.parseInt(record.value()));
                    read++;
                }
            }
        }
        if (read != count) {
            throw new AssertionError(count + " numbers arrived in " + read + " records");
        }
    }

    private static boolean isAtEnd(KafkaConsumer<?, ?> consumer, List<TopicPartition> partitions) {
        Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
        return partitions.stream().allMatch(partition -> consumer.position(partition) >= ends.get(partition));
    }

    interface Check {
        void run() throws Exception;
    }

    /** Runs a check, says how it ended, and ends the program, whatever still runs in it. */
    static void tell(String name, Check check) {
        int status = 0;
        try {
            check.run();
            System.out.println("ok " + name);
        } catch (Exception | AssertionError error) {
            System.out.println("FAIL " + name + ": " + error);
            error.printStackTrace();
            status = 1;
        }
        System.out.flush();
        Runtime.getRuntime().halt(status);
    }
}
