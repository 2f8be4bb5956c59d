import java.io.IOException;
import java.net.ServerSocket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Properties;
import java.util.stream.LongStream;

/**
 * A distributed Kafka Connect worker copies numbers through a topic into a file.
 *
 * <p>Usage: Connect ENDPOINTS NAME DIRECTORY. Prints {@code ok <name>} or {@code FAIL <name>: <why>}.
 */
public final class Connect {
    private static final String CHECK = "a distributed Kafka Connect worker runs a source and a sink";
    private static final long COUNT = 500;
    private static final long WAIT_MS = 180_000;

    private final HttpClient http = HttpClient.newHttpClient();
    private final long end = System.currentTimeMillis() + WAIT_MS;
    private final String rest;
    private final String name;
    private final Path directory;

    private Connect(int port, String name, Path directory) {
        this.rest = "http://127.0.0.1:" + port;
        this.name = name;
        this.directory = directory;
    }

    public static void main(String[] arguments) throws Exception {
        Path directory = Path.of(arguments[2]);
        int port;
        try (ServerSocket free = new ServerSocket(0)) {
            port = free.getLocalPort();
        }
        Process worker = worker(arguments[0], arguments[1], directory, port);
        try {
            new Connect(port, arguments[1], directory).run();
            System.out.println("ok " + CHECK);
        } catch (Exception | AssertionError error) {
            System.out.println("FAIL " + CHECK + ": " + error);
            System.exit(1);
        } finally {
            worker.destroy();
            worker.waitFor();
        }
    }

    private static Process worker(String endpoints, String name, Path directory, int port) throws IOException {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", endpoints);
        settings.put("group.id", name);
        settings.put("listeners", "HTTP://127.0.0.1:" + port);
        settings.put("offset.flush.interval.ms", "1000");
        for (String converter : List.of("key.converter", "value.converter")) {
            settings.put(converter, "org.apache.kafka.connect.storage.StringConverter");
        }
        for (String kind : List.of("offset", "config", "status")) {
            settings.put(kind + ".storage.topic", name + "-" + kind);
            settings.put(kind + ".storage.replication.factor", "3");
        }
        Path file = directory.resolve("worker.properties");
        try (var out = Files.newOutputStream(file)) {
            settings.store(out, null);
        }
        return new ProcessBuilder(
                        ProcessHandle.current().info().command().orElse("java"), "-Xmx400m", "-Dlog4j2.disable.jmx=true",
                        "-cp", System.getProperty("java.class.path"),
                        "org.apache.kafka.connect.cli.ConnectDistributed", file.toString())
                .redirectErrorStream(true)
                .redirectOutput(directory.resolve("worker.log").toFile())
                .start();
    }

    private void run() throws Exception {
        Path file = directory.resolve("lines.txt");
        create("source", "\"connector.class\":\"NumberSource\",\"topic\":\"%s-numbers\",\"count\":\"%d\"".formatted(name, COUNT));
        create("sink", "\"connector.class\":\"LineSink\",\"topics\":\"%s-numbers\",\"file\":\"%s\"".formatted(name, file));
        List<String> wanted = LongStream.range(0, COUNT).mapToObj(Long::toString).toList();
        List<String> lines = List.of();
        while (!lines.equals(wanted)) {
            if (System.currentTimeMillis() > end) {
                throw new AssertionError(lines.size() + " of " + COUNT + " lines arrived, or not in order");
            }
            Thread.sleep(100);
            lines = Files.exists(file) ? Files.readAllLines(file) : List.of();
        }
    }

    /** The worker answers 404 or 409 while it starts. */
    private void create(String connector, String settings) throws Exception {
        String body = "{\"name\":\"%s\",\"config\":{%s}}".formatted(connector, settings);
        HttpRequest request = HttpRequest.newBuilder(URI.create(rest + "/connectors"))
                .header("content-type", "application/json")
                .POST(HttpRequest.BodyPublishers.ofString(body))
                .build();
        String last = "no answer";
        while (System.currentTimeMillis() < end) {
            try {
                HttpResponse<String> answer = http.send(request, HttpResponse.BodyHandlers.ofString());
                if (answer.statusCode() == 201) {
                    return;
                }
                last = answer.statusCode() + " " + answer.body();
            } catch (IOException error) {
                last = error.toString();
            }
            Thread.sleep(500);
        }
        throw new AssertionError("the connector " + connector + " is not created: " + last);
    }
}
