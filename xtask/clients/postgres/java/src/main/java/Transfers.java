import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.sql.SQLException;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.UUID;
import javax.sql.XAConnection;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.postgresql.xa.PGXADataSource;

/**
 * A coordinator of two-phase commits that moves money between two servers.
 *
 * <p>Usage: Transfers.java run|recover DECISIONS URL URL
 *
 * <p>It appends each decision to commit to a file. Recovery commits the prepared transactions that
 * the file names, and rolls the others back. `run` begins with a recovery, repeats it after each
 * error, and goes on until it is killed.
 */
public class Transfers {
    static final int ACCOUNTS = 10;
    static final Random RANDOM = new Random();

    record Name(String text) implements Xid {
        public int getFormatId() { return 1; }
        public byte[] getGlobalTransactionId() { return text.getBytes(UTF_8); }
        public byte[] getBranchQualifier() { return new byte[] {1}; }
    }

    record Server(XAConnection connection, XAResource resource) implements AutoCloseable {
        static Server at(String url) throws SQLException {
            var source = new PGXADataSource();
            source.setUrl(url);
            var connection = source.getXAConnection();
            return new Server(connection, connection.getXAResource());
        }

        void prepare(Name name, int amount) throws SQLException, XAException {
            resource.start(name, XAResource.TMNOFLAGS);
            try (var session = connection.getConnection();
                    var update = session.prepareStatement(
                            "update accounts set balance = balance + ? where id = ?");
                    var insert = session.prepareStatement("insert into transfers values (?)")) {
                update.setInt(1, amount);
                update.setInt(2, RANDOM.nextInt(ACCOUNTS));
                update.executeUpdate();
                insert.setString(1, name.text());
                insert.executeUpdate();
                resource.end(name, XAResource.TMSUCCESS);
                resource.prepare(name);
            }
        }

        /** Returns how many transactions it has ended. */
        int recover(Set<String> decided) throws XAException {
            var prepared = resource.recover(XAResource.TMSTARTRSCAN);
            for (var xid : prepared) {
                if (decided.contains(new String(xid.getGlobalTransactionId(), UTF_8))) {
                    resource.commit(xid, false);
                } else {
                    resource.rollback(xid);
                }
            }
            return prepared.length;
        }

        public void close() throws SQLException { connection.close(); }
    }

    /** The pauses make it likely that a kill finds each of the states in between. */
    static void transfer(List<Server> servers, Path decisions) throws Exception {
        var name = new Name(UUID.randomUUID().toString());
        int amount = 1 + RANDOM.nextInt(9);
        servers.getFirst().prepare(name, amount);
        servers.getLast().prepare(name, -amount);
        Thread.sleep(20);
        Files.writeString(decisions, name.text() + "\n", StandardOpenOption.APPEND);
        for (var server : RANDOM.nextBoolean() ? servers : servers.reversed()) {
            Thread.sleep(20);
            server.resource().commit(name, false);
        }
    }

    public static void main(String[] arguments) throws Exception {
        var decisions = Path.of(arguments[1]);
        while (true) {
            try (var first = Server.at(arguments[2]); var second = Server.at(arguments[3])) {
                var decided = Set.copyOf(Files.readAllLines(decisions));
                System.out.println("recovered " + first.recover(decided));
                second.recover(decided);
                if (arguments[0].equals("recover")) {
                    return;
                }
                while (true) {
                    transfer(List.of(first, second), decisions);
                }
            } catch (SQLException | XAException error) {
                var cause = error instanceof SQLException ? error : error.getCause();
                var state = cause instanceof SQLException sql ? sql.getSQLState() : "XA";
                System.out.println("failed " + state + " " + error.getMessage());
                Thread.sleep(200);
            }
        }
    }
}
