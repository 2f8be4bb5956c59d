import java.nio.file.Path;
import java.sql.DriverManager;
import java.util.List;
import liquibase.Contexts;
import liquibase.LabelExpression;
import liquibase.Liquibase;
import liquibase.database.DatabaseFactory;
import liquibase.database.jvm.JdbcConnection;
import liquibase.diff.compare.CompareControl;
import liquibase.resource.DirectoryResourceAccessor;
import liquibase.snapshot.SnapshotControl;
import liquibase.snapshot.SnapshotGeneratorFactory;
import liquibase.structure.core.Table;

/** Liquibase: changes of the schema, and what it finds there. Usage: Changes.java FOLDER URL */
public class Changes {
    public static void main(String[] arguments) throws Exception {
        var folder = new DirectoryResourceAccessor(Path.of(arguments[0]));
        try (var connection = DriverManager.getConnection(arguments[1], "postgres", "")) {
            var database = DatabaseFactory.getInstance()
                .findCorrectDatabaseImplementation(new JdbcConnection(connection));
            var liquibase = new Liquibase("changes.xml", folder, database);
            liquibase.update(new Contexts());
            liquibase.update(new Contexts());
            var open = liquibase.listUnrunChangeSets(new Contexts(), new LabelExpression());
            check(open.isEmpty(), "all changes have run");
            var snapshot = SnapshotGeneratorFactory.getInstance()
                .createSnapshot(CompareControl.STANDARD.getSchemas(CompareControl.DatabaseRole.REFERENCE),
                    database, new SnapshotControl(database));
            List<String> names = snapshot.get(Table.class).stream().map(Table::getName).sorted().toList();
            check(names.containsAll(List.of("ages", "person", "pet")), "it finds " + names);
            liquibase.tag("first");
            liquibase.dropAll();
            liquibase.update(new Contexts());
        }
    }

    static void check(boolean isSo, String what) {
        if (!isSo) throw new AssertionError("it is not so that " + what);
    }
}
