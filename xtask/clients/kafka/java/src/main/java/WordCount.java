import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * Kafka Streams counts words exactly once, although its first instance is closed in the middle.
 *
 * <p>Usage: WordCount ENDPOINTS NAME. Prints {@code ok <name>} or {@code FAIL <name>: <why>}.
 */
public final class WordCount {
    private static final String CHECK = "Kafka Streams counts words exactly once over a restart";
    private static final List<String> WORDS = List.of("one", "two", "three", "four", "five");
    private static final int LINES = 2000;
    private static final long WAIT_MS = 120_000;

    private final String endpoints;
    private final String name;

    private WordCount(String endpoints, String name) {
        this.endpoints = endpoints;
        this.name = name;
    }

    public static void main(String[] arguments) throws Exception {
        try {
            new WordCount(arguments[0], arguments[1]).run();
            System.out.println("ok " + CHECK);
        } catch (Exception | AssertionError error) {
            System.out.println("FAIL " + CHECK + ": " + error);
            System.exit(1);
        }
    }

    private void run() throws Exception {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", endpoints);
        try (Admin admin = Admin.create(settings)) {
            List<NewTopic> topics =
                    List.of(new NewTopic(name + "-lines", 3, (short) 3), new NewTopic(name + "-counts", 3, (short) 3));
            admin.createTopics(topics).all().get(30, TimeUnit.SECONDS);
        }
        write(0, LINES / 2);
        KafkaStreams first = start("1");
        // Some of the words are counted, and their transactions are committed.
        read(LINES / 4);
        first.close(Duration.ofSeconds(30));
        write(LINES / 2, LINES);
        KafkaStreams second = start("2");
        Map<String, Long> counts = read(LINES);
        second.close(Duration.ofSeconds(30));
        for (String word : WORDS) {
            if (!Long.valueOf(LINES).equals(counts.get(word))) {
                throw new AssertionError("each word was written " + LINES + " times, and counted " + counts);
            }
        }
    }

    private void write(int from, int to) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", endpoints);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int line = from; line < to; line++) {
                producer.send(new ProducerRecord<>(name + "-lines", "" + line, String.join(" ", WORDS)));
            }
        }
    }

    private KafkaStreams start(String instance) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(name + "-lines")
                .flatMapValues(line -> Arrays.asList(line.split(" ")))
                .groupBy((key, word) -> word)
                .count(Materialized.as("counts"))
                .toStream()
                .to(name + "-counts", Produced.with(Serdes.String(), Serdes.Long()));
        Properties settings = new Properties();
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, name);
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, endpoints);
        settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        settings.put(StreamsConfig.REPLICATION_FACTOR_CONFIG, 3);
        settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.STATE_DIR_CONFIG, System.getProperty("java.io.tmpdir") + "/" + name + instance);
        settings.put(StreamsConfig.consumerPrefix("auto.offset.reset"), "earliest");
        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.start();
        return streams;
    }

    /** The newest count of each word, once all of them are at least as large as {@code count}. */
    private Map<String, Long> read(long count) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", endpoints);
        settings.put("group.id", name + "-check-" + count);
        settings.put("auto.offset.reset", "earliest");
        settings.put("isolation.level", "read_committed");
        Map<String, Long> counts = new TreeMap<>();
        long end = System.currentTimeMillis() + WAIT_MS;
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new LongDeserializer())) {
            consumer.subscribe(List.of(name + "-counts"));
            while (counts.size() < WORDS.size() || counts.values().stream().anyMatch(known -> known < count)) {
                if (System.currentTimeMillis() > end) {
                    throw new AssertionError("the counts stay at " + counts);
                }
                consumer.poll(Duration.ofMillis(200)).forEach(record -> counts.put(record.key(), record.value()));
            }
        }
        return counts;
    }
}
