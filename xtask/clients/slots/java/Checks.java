import io.lettuce.core.RedisException;
import io.lettuce.core.RedisURI;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.ClusterTopologyRefreshOptions;
import io.lettuce.core.cluster.RedisClusterClient;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.function.ToLongFunction;
import java.util.stream.Collectors;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisCluster;
import redis.clients.jedis.exceptions.JedisException;

/** Jedis and Lettuce on slots that keep moving: PID-OF-A-NODE HOST:PORT,… */
public class Checks {
    public static void main(String[] arguments) {
        var addresses = Arrays.asList(arguments[1].split(","));
        var jedis = new JedisCluster(
                addresses.stream().map(HostAndPort::from).collect(Collectors.toSet()));
        var client = RedisClusterClient.create(addresses.stream()
                .map(address -> RedisURI.create("redis://" + address + "?timeout=5s")).toList());
        // Without these, Lettuce stays with a dead node.
        var refresh = ClusterTopologyRefreshOptions.builder().enableAllAdaptiveRefreshTriggers()
                .enablePeriodicRefresh(Duration.ofSeconds(5)).build();
        client.setOptions(ClusterClientOptions.builder().topologyRefreshOptions(refresh).build());
        var lettuce = client.connect().sync();

        var end = Instant.now().plusSeconds(8);
        for (long round = 1; Instant.now().isBefore(end); round++) {
            if (jedis.incr("{a}jedis") != round || lettuce.incr("{b}lettuce") != round) {
                throw new AssertionError("an increment is lost or doubled in round " + round);
            }
        }
        ProcessHandle.of(Long.parseLong(arguments[0])).orElseThrow().destroyForcibly();
        reachesAllGroups(jedis::incr);
        reachesAllGroups(lettuce::incr);
        System.exit(0);
    }

    static void reachesAllGroups(ToLongFunction<String> increment) {
        var giveUp = Instant.now().plusSeconds(90);
        for (int key = 0; key < 30; ) {
            try {
                increment.applyAsLong("after:" + key);
                key++;
            } catch (JedisException | RedisException failure) {
                if (Instant.now().isAfter(giveUp)) {
                    throw failure;
                }
            }
        }
    }
}
