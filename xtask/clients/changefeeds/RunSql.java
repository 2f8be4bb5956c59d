import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;

/** Runs the statements of a file in Flink SQL, and waits for the last one. Usage: RunSql FILE */
public final class RunSql {
    public static void main(String[] arguments) throws Exception {
        Configuration settings = new Configuration();
        settings.setString("parallelism.default", "1");
        settings.setString("execution.checkpointing.interval", "1 s");
        settings.setString("restart-strategy.type", "fixed-delay");
        settings.setString("restart-strategy.fixed-delay.attempts", "100");
        TableEnvironment flink = TableEnvironment.create(settings);
        TableResult last = null;
        for (String statement : Files.readString(Path.of(arguments[0])).strip().split(";")) {
            last = flink.executeSql(statement);
        }
        last.await();
    }
}
