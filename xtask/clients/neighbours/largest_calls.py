"""The largest call of each Redis command, as words.

`{…}` is repeated until the request is full; within it, `#` is the number of the repetition, and
`COUNT#` before it is how many there are. Words in `<…>` stand for long arguments. The keys are those
that redis_commands.py fills.
"""

ALL = "1000000000"


def each(names: str, *arguments: str) -> dict[str, tuple[str, ...]]:
    return {name: arguments for name in names.split()}


STRINGS = {
    **each("append getset set setnx", "text <value>"),
    **each("setex psetex", f"text {ALL} <value>"),
    **each("bitcount decr get getdel incr strlen", "text"),
    **each("decrby incrby incrbyfloat getbit bitpos", "text 1"),
    **each("getrange substr", "text 0 -1"),
    **each("bitfield", "text {INCRBY u8 # 1}"),
    **each("bitfield_ro", "text {GET u8 #}"),
    **each("bitop", "XOR new {text}", "NOT new text"),
    **each("cl.throttle", f"<name> {ALL} {ALL} {ALL}"),
    **each("getex", f"text EX {ALL}"),
    **each("lcs", "short short IDX"),
    **each("mget", "{text}", "{k#}"),
    **each("mset msetnx", "{k# v}"),
    **each("msetex", f"COUNT# {{k# v}} NX EX {ALL}", f"COUNT# {{k# v}} EX {ALL}"),
    **each("delex", "text IFDEQ 0123456789abcdef"),
    **each("digest", "text"),
    **each("pfadd", "counter {#}"),
    **each("pfcount", "{counter}", "counter"),
    **each("pfmerge", "new {counter}"),
    **each("setbit", "text 100000000 1"),
    **each("setrange", "text 12000000 x"),
}

HASHES = {
    **each("hdel hmget", "hash {#}"),
    **each("hexists hget hstrlen", "hash <name>"),
    **each("hexpire hpexpire", f"hash {ALL} FIELDS COUNT# {{#}}"),
    **each("hexpireat", "hash 4000000000 FIELDS COUNT# {#}"),
    **each("hpexpireat", "hash 4000000000000 FIELDS COUNT# {#}"),
    **each("hexpiretime hpexpiretime hpttl httl hpersist hgetdel", "hash FIELDS COUNT# {#}"),
    **each("hgetex", f"hash EX {ALL} FIELDS COUNT# {{#}}"),
    **each("hsetex", f"hash EX {ALL} FIELDS COUNT# {{# v}}"),
    **each("hgetall hkeys hlen hvals", "hash"),
    **each("hincrby hincrbyfloat", "hash <name> 1"),
    **each("hmset hset", "hash {# v}"),
    **each("hrandfield", "hash -1048576 WITHVALUES", "wide -1048576 WITHVALUES", f"hash {ALL}"),
    **each("hscan", f"hash 0 MATCH <pattern> COUNT {ALL}"),
    **each("hsetnx", "hash <name> <value>"),
}

LISTS = {
    **each("blmove", "list new LEFT RIGHT 0.1"),
    **each("lmove", "list new LEFT RIGHT"),
    **each("brpoplpush", "list new 0.1"),
    **each("rpoplpush", "list new"),
    **each("blmpop", f"0.1 1 list LEFT COUNT {ALL}"),
    **each("lmpop", f"1 list LEFT COUNT {ALL}", "COUNT# {k#} LEFT"),
    **each("blpop brpop bzpopmax bzpopmin", "{k#} 0.1"),
    **each("lindex", "list -1"),
    **each("linsert", "list BEFORE 100000 x"),
    **each("llen", "list"),
    **each("lpop rpop", f"list {ALL}"),
    **each("lpos", "list absent COUNT 0"),
    **each("lpush lpushx rpush rpushx", "list {#}"),
    **each("lrange", "list 0 -1"),
    **each("lrem", "list 0 100000"),
    **each("lset", "list 1 <value>"),
    **each("ltrim", "list 50000 -50000"),
}

SETS = {
    **each("sadd smismember srem", "set {#}"),
    **each("scard smembers", "set"),
    **each("sdiff sinter sunion", "set set", "{set}"),
    **each("sdiffstore sinterstore sunionstore", "new set set", "new {set}"),
    **each("sintercard", "2 set set", "COUNT# {set}"),
    **each("sismember", "set <name>"),
    **each("smove", "set new 1"),
    **each("spop", f"set {ALL}", "set 100000"),
    **each("srandmember", "set -1048576", f"set {ALL}"),
    **each("sscan", f"set 0 MATCH <pattern> COUNT {ALL}"),
}

SORTED_SETS = {
    **each("bzmpop", f"0.1 1 sorted MIN COUNT {ALL}"),
    **each("zmpop", f"1 sorted MIN COUNT {ALL}", "COUNT# {k#} MIN"),
    **each("zadd", "sorted {-# #}"),
    **each("zcard", "sorted"),
    **each("zcount zrangebyscore zremrangebyscore", "sorted -inf +inf"),
    **each("zrevrangebyscore", "sorted +inf -inf"),
    **each("zdiff zinter zintercard zunion", "2 sorted set", "COUNT# {sorted}"),
    **each("zdiffstore zinterstore zunionstore", "new 2 sorted set", "new COUNT# {sorted}"),
    **each("zincrby", "sorted 1 <name>"),
    **each("zlexcount zrangebylex zremrangebylex", "sorted - +"),
    **each("zrevrangebylex", "sorted + -"),
    **each("zmscore zrem", "sorted {#}"),
    **each("zpopmax zpopmin", f"sorted {ALL}", "sorted 100000"),
    **each("zrandmember", "sorted -1048576 WITHSCORES", f"sorted {ALL}"),
    **each("zrange zrevrange", "sorted 0 -1 WITHSCORES"),
    **each("zrangestore", "new sorted 0 -1"),
    **each("zrank zrevrank zscore", "sorted 100000"),
    **each("zremrangebyrank", "sorted 50000 -50000"),
    **each("zscan", f"sorted 0 MATCH <pattern> COUNT {ALL}"),
}

EVERYWHERE = "FROMLONLAT 0 0 BYRADIUS 30000 km ASC"
PLACES = {
    **each("geoadd", "sorted {1 1 #}"),
    **each("geodist", "sorted 1 2"),
    **each("geohash geopos", "sorted {#}"),
    **each("georadius", "sorted 0 0 30000 km ASC STORE new"),
    **each("georadius_ro", "sorted 0 0 30000 km WITHCOORD ASC"),
    **each("georadiusbymember georadiusbymember_ro", "sorted 1 30000 km WITHCOORD ASC"),
    **each("geosearch", f"sorted {EVERYWHERE} WITHCOORD"),
    **each("geosearchstore", f"new sorted {EVERYWHERE}"),
}

STREAMS = {
    **each("xack", "stream g {#-1}"),
    **each("xadd", "stream * {# v}", "stream MAXLEN 100000 * a 1"),
    **each("xautoclaim", "stream g other 0 0 COUNT 1000000"),
    **each("xclaim", "stream g other 0 {#-1}"),
    **each("xdel", "stream {#-1}"),
    **each("xdelex", "stream DELREF IDS COUNT# {#-1}"),
    **each("xackdel", "stream g ACKED IDS COUNT# {#-1}"),
    **each("xgroup", "DELCONSUMER stream g c", "DESTROY stream g"),
    **each("xinfo", "STREAM stream FULL COUNT 0", "GROUPS stream"),
    **each("xlen", "stream"),
    **each("xpending", f"stream g - + {ALL}", "stream g"),
    **each("xrange", "stream - +"),
    **each("xrevrange", "stream + -"),
    **each("xread", "STREAMS stream stream stream 0 0 0"),
    **each("xreadgroup", "GROUP g c STREAMS stream 0"),
    **each("xsetid", "stream 9000000000000000-0"),
    **each("xtrim", "stream MAXLEN 100000"),
}

KEYS = {
    **each("copy", "sorted new REPLACE", "text new REPLACE"),
    **each("dbsize flushall flushdb randomkey", ""),
    **each("del exists touch unlink watch", "{k#}", "{text}"),
    **each("dump", "sorted", "text"),
    **each("expire pexpire", f"text {ALL}"),
    **each("expireat", "text 4000000000"),
    **each("pexpireat", "text 4000000000000"),
    **each("expiretime pexpiretime persist pttl ttl type", "text"),
    **each("keys", "<pattern>"),
    **each("memory", "USAGE sorted SAMPLES 0"),
    **each("move", "sorted 1"),
    **each("object", "ENCODING set"),
    **each("rename renamenx", "text new"),
    **each("restore restore-asking", "new 0 <dump> REPLACE"),
    **each("scan", f"0 MATCH <pattern> COUNT {ALL}"),
    **each("sort", "list BY k* GET # STORE new", "list {GET #}"),
    **each("sort_ro", "list ALPHA", "list {GET k*}"),
    **each("swapdb", "0 1"),
}

SCRIPTS = {
    **each("eval eval_ro", "<script> 0 {#}", "<copies> 0", "<endless> 0"),
    **each("evalsha evalsha_ro", "<digest> 0 {#}"),
    **each("fcall fcall_ro", "endless 0 {#}"),
    **each("function", "LOAD REPLACE <library>", "LIST WITHCODE", "DUMP"),
    **each("script", "LOAD <script>", "EXISTS {<digest>}"),
}

CONNECTIONS = {
    **each("publish spublish", "channel <message>"),
    **each("subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe", "{#}"),
    **each("pubsub", "NUMSUB {#}", "CHANNELS <pattern>"),
    **each("auth echo ping select", "<value>"),
    **each("acl", "CAT", "<value>"),
    **each("client", "LIST", "SETNAME <value>", "TRACKING ON BCAST {PREFIX #}"),
    **each("command", "DOCS", "INFO {set}", "DOCS {set}", "GETKEYS mset {k# v}"),
    **each("config", "GET {*}", "GET <pattern>"),
    **each("hello", "3 {SETNAME #}"),
    **each("info", "everything", "{all}"),
    **each("latency", "HISTOGRAM {set}"),
    **each("slowlog", "GET -1"),
    **each("cluster debug module sentinel", "<value>"),
    **each("wait", "0 1"),
    **each("waitaof", "0 0 1"),
    **each("asking", ""),
    **each("bgrewriteaof bgsave discard exec lastsave multi quit readonly readwrite reset role "
           "save time unwatch", ""),
}

LARGEST = (STRINGS | HASHES | LISTS | SETS | SORTED_SETS | PLACES | STREAMS | KEYS | SCRIPTS
           | CONNECTIONS)
