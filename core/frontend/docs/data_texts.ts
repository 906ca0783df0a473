/** The syntax and the summary of each command on keys. */

const TTL = "EX <seconds>|PX <ms>|EXAT <unix-seconds>|PXAT <unix-ms>";
const IF = "[NX|XX|GT|LT]";
const KEYS = "<numkeys> <key> ...";
const FIELDS = "FIELDS <numfields> <field> ...";
const SCAN = "<cursor> [MATCH <pattern>] [COUNT <count>]";
const LIMIT = "[LIMIT <offset> <count>]";
const SORT = `<key> [BY <pattern>] ${LIMIT} [GET <pattern>] ... [ASC|DESC] [ALPHA]`;
const WEIGHTED = `${KEYS} [WEIGHTS <weight> ...] [AGGREGATE (SUM|MIN|MAX|COUNT)]`;
const UNIT = "(M|KM|FT|MI)";
const NEAREST = "[ASC|DESC] [COUNT <count> [ANY]]";
const DETAILS = "[WITHCOORD] [WITHDIST] [WITHHASH]";
const CIRCLE = `<radius> ${UNIT} ${DETAILS} ${NEAREST}`;
const STORE = "[STORE <destination>|STOREDIST <destination>]";
const CENTER = "(FROMMEMBER <member>|FROMLONLAT <longitude> <latitude>)";
const POLYGON = "BYPOLYGON <count> <first-longitude> <first-latitude> (<longitude> <latitude>) ...";
const SHAPE = `(BYRADIUS <radius> ${UNIT}|BYBOX <width> <height> ${UNIT})`;
const AREA = `(${CENTER} ${SHAPE}|${POLYGON})`;
const TRIM = "(MAXLEN|MINID) [=|~] <threshold> [LIMIT <count>]";
const POLICY = "[KEEPREF|DELREF|ACKED]";
const IDS = "IDS <numids> <id> ...";
const COMPARISON = "IFEQ <expected>|IFNE <other>|IFDEQ <digest>|IFDNE <other-digest>";

/** The documentation of the commands on keys, in the format that `docs.ts` describes. */
export const DATA_TEXTS = `
append 2.0.0 <key> <value> -- Add bytes to the end of a string, and get its new length
decr 1.0.0 <key> -- Subtract 1 from a counter
decrby 1.0.0 <key> <amount> -- Subtract an integer from a counter
delex 8.4.0 <key> [${COMPARISON}] -- Delete a key, or a string only if it has a certain value
delifeq 9.0.0 <key> <expected> -- Delete a string only if it has this value
digest 8.4.0 <key> -- Get the XXH3 hash of a string, for IFDEQ and IFDNE
get 1.0.0 <key> -- Read a string
getdel 6.2.0 <key> -- Read a string and delete it
getex 6.2.0 <key> [${TTL}|PERSIST] -- Read a string and change its TTL
getrange 2.4.0 <key> <first> <last> -- Read the bytes between two offsets
getset 1.0.0 <key> <value> -- Write a string, and get the one before
incr 1.0.0 <key> -- Add 1 to a counter
incrby 1.0.0 <key> <amount> -- Add an integer to a counter
incrbyfloat 2.6.0 <key> <number> -- Add a decimal number to a counter
increx 8.8.0 <key> [BYFLOAT <number>|BYINT <amount>] [SATURATE] [LBOUND <least>] [UBOUND <most>]
  [${TTL}|PERSIST] [ENX] -- Add to a counter within bounds, and set its TTL
lcs 7.0.0 <key1> <key2> [LEN] [IDX] [MINMATCHLEN <count>] [WITHMATCHLEN]
  -- Compare two strings by their longest shared subsequence
mget 1.0.0 <key> ... -- Read several strings at one moment
mset 1.0.1 (<key> <value>) ... -- Write several strings at one moment
msetex 8.4.0 <numkeys> (<key> <value>) ... [NX|XX] [${TTL}|KEEPTTL] -- Write several strings with one TTL
msetnx 1.0.1 (<key> <value>) ... -- Write several strings, or none if any of the keys exists
psetex 2.6.0 <key> <ms> <value> -- Write a string with a TTL in milliseconds
set 1.0.0 <key> <value> [NX|XX|${COMPARISON}] [GET] [${TTL}|KEEPTTL]
  -- Write a string in place of whatever the key holds
setex 2.0.0 <key> <seconds> <value> -- Write a string with a TTL in seconds
setnx 1.0.0 <key> <value> -- Write a string unless the key exists
setrange 2.2.0 <key> <offset> <value> -- Write bytes into a string from an offset on
strlen 2.2.0 <key> -- Count the bytes of a string
substr 1.0.0 <key> <first> <last> -- An old name of GETRANGE

bitcount 2.6.0 <key> [<first> [<last> [BYTE|BIT]]] -- Count the bits that are 1
bitfield 3.2.0 <key> [GET <encoding> <offset>|SET <encoding> <offset> <value>|INCRBY <encoding> <offset>
  <amount> |OVERFLOW (WRAP|SAT|FAIL)] ...
  -- Read and change integers of any width inside a string
bitfield_ro 6.0.0 <key> [GET <encoding> <offset>] ... -- Read integers of any width inside a string
bitop 2.6.0 (AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE) <destination> <key> ...
  -- Combine strings bit by bit into another key
bitpos 2.8.7 <key> <bit> [<first> [<last> [BYTE|BIT]]] -- Locate the first 0 or 1
getbit 2.2.0 <key> <offset> -- Read one bit
setbit 2.2.0 <key> <offset> <bit> -- Write one bit, and get the one before
pfadd 2.8.9 <key> [<element> ...] -- Count elements into a HyperLogLog
pfdebug 2.8.9 <subcommand> <key> -- Show how a HyperLogLog is encoded, or make it dense
pfselftest 2.8.9 -- Check the encodings and the estimates of HyperLogLogs
pfcount 2.8.9 <key> ... -- Estimate how many distinct elements HyperLogLogs have seen together
pfmerge 2.8.9 <destination> [<source> ...] -- Fold HyperLogLogs into another

copy 6.2.0 <source> <destination> [DB <db>] [REPLACE] -- Duplicate a key with its TTL
del 1.0.0 <key> ... -- Delete keys of any type, and count those that existed
dump 2.6.0 <key> -- Encode a value for RESTORE
exists 1.0.0 <key> ... -- Count how many of the keys exist
expire 1.0.0 <key> <seconds> ${IF} -- Give a key a TTL in seconds
expireat 1.2.0 <key> <unix-seconds> ${IF} -- Let a key expire at a given second
expiretime 7.0.0 <key> -- Read the second at which a key expires
keys 1.0.0 <pattern> -- List all matching keys in one reply
getslice 8.8.0 <key> <cursor> -- Read the next slice of a string, JSON document or Bloom filter
move 1.0.0 <key> <db> -- Put a key into another database, unless it exists there
object 2.2.3 -- Inspect a key
object|encoding 2.2.3 <key> -- Name the encoding that Redis would use
object|freq 4.0.0 <key> -- Read how often a key is used, on a logarithmic scale
object|idletime 2.2.3 <key> -- Read the seconds since a key was used
object|refcount 2.2.3 <key> -- Get 1 for a key that exists
persist 2.2.0 <key> -- Take a key's TTL away
pexpire 2.6.0 <key> <ms> ${IF} -- Give a key a TTL in milliseconds
pexpireat 2.6.0 <key> <unix-ms> ${IF} -- Let a key expire at a given millisecond
pexpiretime 7.0.0 <key> -- Read the millisecond at which a key expires
pttl 2.6.0 <key> -- Read the milliseconds that a key has left
randomkey 1.0.0 -- Pick any key of the database
rename 1.0.0 <source> <destination> -- Give a key another name, replacing what has that name
renamenx 1.0.0 <source> <destination> -- Give a key another name, if that is free
restore 2.6.0 <key> <ms> <payload> [REPLACE] [ABSTTL] [IDLETIME <seconds>] [FREQ <count>]
  -- Write a key from a payload of DUMP
scan 2.8.0 ${SCAN} [TYPE <type>] -- List keys page by page, from cursor 0
sort 1.0.0 ${SORT} [STORE <destination>] -- Order a collection by its members, or by other keys
sort_ro 7.0.0 ${SORT} -- SORT without STORE
touch 3.2.1 <key> ... -- Mark keys as used, and count those that exist
ttl 1.0.0 <key> -- Read the seconds that a key has left
type 1.0.0 <key> -- Name what a key holds
unlink 4.0.0 <key> ... -- The same as DEL, which also frees space in the background

hdel 2.0.0 <key> <field> ... -- Take fields out of a hash
hexists 2.0.0 <key> <field> -- Test whether a hash has a field
hexpire 7.4.0 <key> <seconds> ${IF} ${FIELDS} -- Give fields a TTL in seconds
hexpireat 7.4.0 <key> <unix-seconds> ${IF} ${FIELDS} -- Let fields expire at a given second
hexpiretime 7.4.0 <key> ${FIELDS} -- Read the second at which each field expires
hget 2.0.0 <key> <field> -- Read one field
hgetall 2.0.0 <key> -- Read a whole hash
hgetdel 8.0.0 <key> ${FIELDS} -- Read fields and delete them
hgetex 8.0.0 <key> [${TTL}|PERSIST] ${FIELDS} -- Read fields and change their TTLs
hincrby 2.0.0 <key> <field> <amount> -- Add an integer to a field
hincrbyfloat 2.6.0 <key> <field> <number> -- Add a decimal number to a field
hkeys 2.0.0 <key> -- List the names of a hash's fields
hlen 2.0.0 <key> -- Count a hash's fields
hmget 2.0.0 <key> <field> ... -- Read several fields
hmset 2.0.0 <key> (<field> <value>) ... -- HSET with the reply OK
hpersist 7.4.0 <key> ${FIELDS} -- Take the TTLs of fields away
hpexpire 7.4.0 <key> <ms> ${IF} ${FIELDS} -- Give fields a TTL in milliseconds
hpexpireat 7.4.0 <key> <unix-ms> ${IF} ${FIELDS} -- Let fields expire at a given millisecond
hpexpiretime 7.4.0 <key> ${FIELDS} -- Read the millisecond at which each field expires
hpttl 7.4.0 <key> ${FIELDS} -- Read the milliseconds that each field has left
hrandfield 6.2.0 <key> [<count> [WITHVALUES]] -- Pick fields at random; a negative count allows repeats
hscan 2.8.0 <key> ${SCAN} [NOVALUES] -- Read a hash page by page
hset 2.0.0 <key> (<field> <value>) ... -- Write fields, and count the new ones
hsetex 8.0.0 <key> [NX|XX] [FNX|FXX] [${TTL}|KEEPTTL] FIELDS <numfields> (<field> <value>) ...
  -- Write fields with a TTL
hsetnx 2.0.0 <key> <field> <value> -- Write a field unless it exists
hstrlen 3.2.0 <key> <field> -- Count the bytes in a field
httl 7.4.0 <key> ${FIELDS} -- Read the seconds that each field has left
hvals 2.0.0 <key> -- List a hash's values without their names

blmove 6.2.0 <source> <destination> (LEFT|RIGHT) (LEFT|RIGHT) <timeout> -- LMOVE that waits for an element
blmpop 7.0.0 <timeout> ${KEYS} (LEFT|RIGHT) [COUNT <count>] -- LMPOP that waits for an element
blpop 2.0.0 <key> ... <timeout> -- Pop the head of the first list that has one, or wait for it
brpop 2.0.0 <key> ... <timeout> -- Pop the tail of the first list that has one, or wait for it
brpoplpush 2.2.0 <source> <destination> <timeout> -- BLMOVE from the right to the left
lindex 1.0.0 <key> <index> -- Read the element at a position
linsert 2.2.0 <key> (BEFORE|AFTER) <pivot> <element>
  -- Put an element next to the first one that equals the pivot
llen 1.0.0 <key> -- Count a list's elements
lmove 6.2.0 <source> <destination> (LEFT|RIGHT) (LEFT|RIGHT) -- Pop an element and push it, in one step
lmpop 7.0.0 ${KEYS} (LEFT|RIGHT) [COUNT <count>] -- Pop from the first list that has elements
lpop 1.0.0 <key> [<count>] -- Take elements from the head
lpos 6.0.6 <key> <element> [RANK <rank>] [COUNT <count>] [MAXLEN <limit>] -- Locate an element
lpush 1.0.0 <key> <element> ... -- Add elements at the head
lpushx 2.2.0 <key> <element> ... -- LPUSH that creates no list
lrange 1.0.0 <key> <first> <last> -- Read the elements between two positions; -1 is the last
lrem 1.0.0 <key> <count> <element> -- Delete occurrences of an element: all for 0, from the tail if negative
lset 1.0.0 <key> <index> <element> -- Replace the element at a position
ltrim 1.0.0 <key> <first> <last> -- Keep only the elements between two positions
rpop 1.0.0 <key> [<count>] -- Take elements from the tail
rpoplpush 1.2.0 <source> <destination> -- LMOVE from the right to the left
rpush 1.0.0 <key> <element> ... -- Add elements at the tail
rpushx 2.2.0 <key> <element> ... -- RPUSH that creates no list

sadd 1.0.0 <key> <member> ... -- Put members into a set, and count the new ones
scard 1.0.0 <key> -- Count a set's members
sdiff 1.0.0 <key> ... -- List the members that only the first set has
sdiffstore 1.0.0 <destination> <key> ... -- SDIFF into a key
sinter 1.0.0 <key> ... -- List the members that all the sets have
sintercard 7.0.0 ${KEYS} [LIMIT <limit>] -- Count the members that all the sets have
sinterstore 1.0.0 <destination> <key> ... -- SINTER into a key
sismember 1.0.0 <key> <member> -- Test whether a set has a member
smembers 1.0.0 <key> -- Read a whole set
smismember 6.2.0 <key> <member> ... -- SISMEMBER for several members
smove 1.0.0 <source> <destination> <member> -- Pass a member to another set, in one step
spop 1.0.0 <key> [<count>] -- Take members out at random
srandmember 1.0.0 <key> [<count>] -- Pick members at random; a negative count allows repeats
srem 1.0.0 <key> <member> ... -- Take members out of a set
sscan 2.8.0 <key> ${SCAN} -- Read a set page by page
sunion 1.0.0 <key> ... -- List the members that any of the sets has
sunionstore 1.0.0 <destination> <key> ... -- SUNION into a key

bzmpop 7.0.0 <timeout> ${KEYS} (MIN|MAX) [COUNT <count>] -- ZMPOP that waits for a member
bzpopmax 5.0.0 <key> ... <timeout> -- Pop the highest member of the first key that has one, or wait for it
bzpopmin 5.0.0 <key> ... <timeout> -- Pop the lowest member of the first key that has one, or wait for it
zadd 1.2.0 <key> [NX|XX] [GT|LT] [CH] [INCR] (<score> <member>) ... -- Write members with their scores
zcard 1.2.0 <key> -- Count a sorted set's members
zcount 2.0.0 <key> <min> <max> -- Count the members between two scores
zdiff 6.2.0 ${KEYS} [WITHSCORES] -- List the members that only the first key has
zdiffstore 6.2.0 <destination> ${KEYS} -- ZDIFF into a key
zincrby 1.2.0 <key> <number> <member> -- Add to a member's score
zinter 6.2.0 ${WEIGHTED} [WITHSCORES] -- List the members that all the keys have, with combined scores
zintercard 7.0.0 ${KEYS} [LIMIT <limit>] -- Count the members that all the keys have
zinterstore 2.0.0 <destination> ${WEIGHTED} -- ZINTER into a key
zlexcount 2.8.9 <key> <min> <max> -- Count the members between two names
zmpop 7.0.0 ${KEYS} (MIN|MAX) [COUNT <count>] -- Pop from the first sorted set that has members
zmscore 6.2.0 <key> <member> ... -- Read several scores
zpopmax 5.0.0 <key> [<count>] -- Take the highest members out
zpopmin 5.0.0 <key> [<count>] -- Take the lowest members out
zrandmember 6.2.0 <key> [<count> [WITHSCORES]] -- Pick members at random; a negative count allows repeats
zrange 1.2.0 <key> <start> <stop> [BYSCORE|BYLEX] [REV] ${LIMIT} [WITHSCORES]
  -- Read the members between two ranks, scores or names
zrangebylex 2.8.9 <key> <min> <max> ${LIMIT} -- ZRANGE with BYLEX
zrangebyscore 1.0.5 <key> <min> <max> [WITHSCORES] ${LIMIT} -- ZRANGE with BYSCORE
zrangestore 6.2.0 <destination> <source> <start> <stop> [BYSCORE|BYLEX] [REV] ${LIMIT} -- ZRANGE into a key
zrank 2.0.0 <key> <member> [WITHSCORE] -- Count the members below this one
zrem 1.2.0 <key> <member> ... -- Take members out of a sorted set
zremrangebylex 2.8.9 <key> <min> <max> -- Delete the members between two names
zremrangebyrank 2.0.0 <key> <first> <last> -- Delete the members between two ranks
zremrangebyscore 1.2.0 <key> <min> <max> -- Delete the members between two scores
zrevrange 1.2.0 <key> <first> <last> [WITHSCORES] -- ZRANGE with REV
zrevrangebylex 2.8.9 <key> <max> <min> ${LIMIT} -- ZRANGE with BYLEX and REV
zrevrangebyscore 2.2.0 <key> <max> <min> [WITHSCORES] ${LIMIT} -- ZRANGE with BYSCORE and REV
zrevrank 2.0.0 <key> <member> [WITHSCORE] -- Count the members above this one
zscan 2.8.0 <key> ${SCAN} [NOSCORES] -- Read a sorted set page by page
zscore 1.2.0 <key> <member> -- Read one score
zunion 6.2.0 ${WEIGHTED} [WITHSCORES] -- List the members that any of the keys has, with combined scores
zunionstore 2.0.0 <destination> ${WEIGHTED} -- ZUNION into a key

geoadd 3.2.0 <key> [NX|XX] [CH] (<longitude> <latitude> <member>) ... -- Write places into a sorted set
geodist 3.2.0 <key> <member1> <member2> [${UNIT}] -- Measure how far two places are apart
geohash 3.2.0 <key> [<member> ...] -- Read places as geohashes
geopos 3.2.0 <key> [<member> ...] -- Read places as coordinates
georadius 3.2.0 <key> <longitude> <latitude> ${CIRCLE} ${STORE} -- Find the places around a point
georadius_ro 3.2.10 <key> <longitude> <latitude> ${CIRCLE} -- GEORADIUS without STORE
georadiusbymember 3.2.0 <key> <member> ${CIRCLE} ${STORE} -- Find the places around another
georadiusbymember_ro 3.2.10 <key> <member> ${CIRCLE} -- GEORADIUSBYMEMBER without STORE
geosearch 6.2.0 <key> ${AREA} ${NEAREST} ${DETAILS} -- Find the places in a circle, box or polygon
geosearchstore 6.2.0 <destination> <source> ${AREA} ${NEAREST} [STOREDIST] -- GEOSEARCH into a key

xack 5.0.0 <key> <group> <id> ... -- Mark a group's pending entries as done
xackdel 8.2.0 <key> <group> ${POLICY} ${IDS} -- Mark pending entries as done, and delete them
xadd 5.0.0 <key> [NOMKSTREAM] ${POLICY} [IDMPAUTO <producer>|IDMP <producer> <message>] [${TRIM}]
  (*|<id>) (<field> <value>) ... -- Add an entry, and get its ID
xautoclaim 6.2.0 <key> <group> <consumer> <min-idle-ms> <start> [COUNT <count>] [JUSTID]
  -- Take over entries that have been pending for long
xcfgset 8.6.0 <key> [IDMP-DURATION <seconds>] [IDMP-MAXSIZE <count>]
  -- Set for how long XADD IDMP finds duplicates
xclaim 5.0.0 <key> <group> <consumer> <min-idle-ms> <id> ... [IDLE <ms>] [TIME <unix-ms>] [RETRYCOUNT
  <count>] [FORCE] [JUSTID] [LASTID <id>]
  -- Take over the given pending entries
xdel 5.0.0 <key> <id> ... -- Delete entries by ID
xdelex 8.2.0 <key> ${POLICY} ${IDS} -- Delete entries, with regard to the groups that need them
xgroup 5.0.0 -- Manage a stream's consumer groups
xgroup|create 5.0.0 -- Start a group that reads after an ID
xgroup|createconsumer 6.2.0 -- Add a consumer before its first read
xgroup|delconsumer 5.0.0 -- Drop a consumer with its pending entries
xgroup|destroy 5.0.0 -- Drop a group with its consumers
xgroup|setid 5.0.0 -- Let a group go on after another ID
xidmprecord 8.6.2 <key> <producer> <message> <id> -- Let XADD IDMP know an entry that exists
xinfo 5.0.0 -- Inspect a stream
xinfo|consumers 5.0.0 -- Describe each consumer of a group
xinfo|groups 5.0.0 -- Describe each group, with its lag
xinfo|stream 5.0.0 -- Describe a stream's length, IDs and ends
xlen 5.0.0 <key> -- Count a stream's entries
xnack 8.8.0 <key> <group> (SILENT|FAIL|FATAL) ${IDS} [RETRYCOUNT <count>] [FORCE]
  -- Release pending entries, so that any consumer can claim them
xpending 5.0.0 <key> <group> [[IDLE <ms>] <start> <end> <count> [<consumer>]]
  -- Show the entries that were delivered and not acknowledged
xrange 5.0.0 <key> <start> <end> [COUNT <count>] -- Read the entries between two IDs; - and + are the ends
xread 5.0.0 [COUNT <count>] [BLOCK <ms>] STREAMS <key> ... <id> ... -- Read what follows an ID, or wait for it
xreadgroup 5.0.0 GROUP <group> <consumer> [COUNT <count>] [BLOCK <ms>] [CLAIM <min-idle-ms>] [NOACK]
  STREAMS <key> ... <id> ...
  -- Read as a consumer: new entries with >, otherwise its pending ones
xrevrange 5.0.0 <key> <end> <start> [COUNT <count>] -- XRANGE with the newest first
xsetid 5.0.0 <key> <id> [ENTRIESADDED <count>] [MAXDELETEDID <id>] -- Change a stream's last ID and counters
xtrim 5.0.0 <key> ${TRIM} ${POLICY} -- Drop the oldest entries

bf.add 1.0.0 <key> <item> -- Add an item to a Bloom filter, which is created if need be
bf.card 2.4.4 <key> -- Count the items that have been added to a Bloom filter
bf.debug 1.0.0 <key> -- Describe the layers of a Bloom filter
bf.exists 1.0.0 <key> <item> -- Tell whether a Bloom filter may have an item
bf.info 1.0.0 <key> [CAPACITY|SIZE|FILTERS|ITEMS|EXPANSION] -- Describe a Bloom filter
bf.insert 1.0.0 <key> [CAPACITY <capacity>] [ERROR <rate>] [EXPANSION <expansion>] [NOCREATE] [NONSCALING] ITEMS <item> ...
  -- Add items to a Bloom filter, with the settings for a new one
bf.loadchunk 1.0.0 <key> <cursor> <chunk> -- Store a chunk that BF.SCANDUMP has returned
bf.madd 1.0.0 <key> <item> ... -- Add several items to a Bloom filter
bf.mexists 1.0.0 <key> <item> ... -- Tell which of several items a Bloom filter may have
bf.reserve 1.0.0 <key> <rate> <capacity> [EXPANSION <expansion>] [NONSCALING] -- Create an empty Bloom filter
bf.scandump 1.0.0 <key> <cursor> -- Read the next chunk of a Bloom filter

json.arrappend 1.0.0 <key> <path> <json> ... -- Add elements to the end of JSON arrays
json.arrindex 1.0.0 <key> <path> <json> [<first> [<end>]] -- Find a value in JSON arrays
json.arrinsert 1.0.0 <key> <path> <index> <json> ... -- Insert elements into JSON arrays
json.arrlen 1.0.0 <key> [<path>] -- Count the elements of JSON arrays
json.arrpop 1.0.0 <key> [<path> [<index>]] -- Take an element out of JSON arrays; by default the last
json.arrtrim 1.0.0 <key> <path> <first> <last> -- Keep only a range of JSON arrays
json.clear 2.0.0 <key> [<path>] -- Empty JSON arrays and objects, and set numbers to 0
json.debug 1.0.0 -- Inspect a JSON document
json.debug|memory 1.0.0 -- Get the size of JSON values
json.del 1.0.0 <key> [<path>] -- Delete JSON values, or a whole document
json.forget 1.0.0 <key> [<path>] -- Another name for JSON.DEL
json.get 1.0.0 <key> [INDENT <indent>] [NEWLINE <newline>] [SPACE <space>] [<path>] ...
  -- Read JSON values as text
json.merge 2.6.0 <key> <path> <json> -- Apply a merge patch to JSON values; a null deletes a member
json.mget 1.0.0 <key> ... <path> -- Read one path of several JSON documents
json.mset 2.6.0 (<key> <path> <json>) ... -- Write several JSON values at once
json.numincrby 1.0.0 <key> <path> <number> -- Add to JSON numbers
json.nummultby 1.0.0 <key> <path> <number> -- Multiply JSON numbers
json.numpowby 1.0.0 <key> <path> <number> -- Raise JSON numbers to a power
json.objkeys 1.0.0 <key> [<path>] -- List the names in JSON objects
json.objlen 1.0.0 <key> [<path>] -- Count the members of JSON objects
json.resp 1.0.0 <key> [<path>] -- Read JSON values as nested replies
json.set 1.0.0 <key> <path> <json> [NX|XX] [FPHA (BF16|FP16|FP32|FP64)]
  -- Write JSON values, add a member, or create a document
json.strappend 1.0.0 <key> [<path>] <json> -- Add text to the end of JSON strings
json.strlen 1.0.0 <key> [<path>] -- Count the bytes of JSON strings
json.toggle 2.0.0 <key> <path> -- Invert JSON booleans
json.type 1.0.0 <key> [<path>] -- Get the types of JSON values

ft._list 2.0.0 -- List the search indexes
ft.aggregate 1.1.0 <index> <query> [<option>] ... -- Group, transform and sort the documents that match a query
ft.aliasadd 1.0.0 <alias> <index> -- Give an index a further name
ft.aliasdel 1.0.0 <alias> -- Remove an alias of an index
ft.aliasupdate 1.0.0 <alias> <index> -- Add an alias, or move it to another index
ft.alter 1.0.0 <index> SCHEMA ADD <field> ... -- Add fields to an index
ft.config 1.0.0 -- Inspect and change the settings of search
ft.config|get 1.0.0 -- Read the matching settings
ft.config|set 1.0.0 -- Change the default dialect
ft.create 1.0.0 <index> [ON (HASH|JSON)] [PREFIX <count> <prefix> ...] SCHEMA <field> ...
  -- Create a search index over hashes or JSON documents
ft.cursor 1.1.0 -- Use a cursor of FT.AGGREGATE
ft.cursor|del 1.1.0 -- Close a cursor
ft.cursor|gc 1.1.0 -- Close the cursors that have expired
ft.cursor|read 1.1.0 -- Get the next rows of a cursor
ft.drop 1.0.0 <index> [KEEPDOCS] -- Drop an index, and by default its documents
ft.dropindex 2.0.0 <index> [DD] -- Drop an index, and with DD its documents
ft.info 1.0.0 <index> -- Get the definition and the size of an index
ft.search 1.0.0 <index> <query> [<option>] ... -- Find the documents that match a query
ft.tagvals 1.0.0 <index> <field> -- List the different tags of a field
`;
