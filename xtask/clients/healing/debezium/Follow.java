import io.debezium.embedded.Connect;
import io.debezium.engine.DebeziumEngine;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.util.Properties;
import java.util.stream.Collectors;
import org.apache.kafka.connect.data.Struct;

/**
 * Runs Debezium's PostgreSQL connector, and appends a line to a file for each new row: its table,
 * and its values. The lines are written before their offsets are committed.
 *
 * <p>Usage: Follow PORT DIRECTORY
 */
public class Follow {
  public static void main(String[] arguments) throws Exception {
    var settings = new Properties();
    settings.put("name", "follow");
    settings.put("connector.class", "io.debezium.connector.postgresql.PostgresConnector");
    settings.put("plugin.name", "pgoutput");
    settings.put("topic.prefix", "bank");
    settings.put("database.hostname", "127.0.0.1");
    settings.put("database.port", arguments[0]);
    settings.put("database.user", "postgres");
    settings.put("database.password", "");
    settings.put("database.dbname", "postgres");
    settings.put("offset.storage.file.filename", arguments[1] + "/offsets");
    settings.put("offset.flush.interval.ms", "500");
    try (var rows = new PrintStream(new FileOutputStream(arguments[1] + "/rows", true))) {
      DebeziumEngine.create(Connect.class)
          .using(settings)
          .notifying(
              (events, committer) -> {
                var lines = new StringBuilder();
                for (var event : events) {
                  if (event.value().value() instanceof Struct change
                      && change.getStruct("after") instanceof Struct row) {
                    lines.append(change.getStruct("source").getString("table")).append(line(row));
                  }
                }
                rows.print(lines);
                for (var event : events) {
                  committer.markProcessed(event);
                }
                committer.markBatchFinished();
              })
          .build()
          .run();
    }
  }

  private static String line(Struct row) {
    var values = row.schema().fields().stream().map(field -> String.valueOf(row.get(field)).trim());
    return values.collect(Collectors.joining("|", "|", "\n"));
  }
}
