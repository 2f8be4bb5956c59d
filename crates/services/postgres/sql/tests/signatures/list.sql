-- Makes postgresql.txt: psql -XAtq -f list.sql, in an empty database of PostgreSQL 15.
-- Each line has a function or operator, and then its signatures as `arguments>result`.
create extension citext;
create extension hstore;
create extension ltree;
create extension pg_trgm;
create extension pgcrypto;
create extension unaccent;
create extension "uuid-ossp";
create extension btree_gist;

with machinery (function) as (
    select unnest(array[typinput, typoutput, typreceive, typsend, typmodin, typmodout]) from pg_type
    union select amproc from pg_amproc
    union select unnest(array[rngcanonical, rngsubdiff]) from pg_range
    union select unnest(array[aggtransfn, aggfinalfn, aggcombinefn, aggmtransfn, aggminvtransfn,
        aggmfinalfn]) from pg_aggregate
    union select castfunc from pg_cast join pg_type on pg_type.oid = casttarget
        where typcategory <> 'G'
    union select oprcode from pg_operator
        where coalesce(obj_description(oprcode, 'pg_proc'), 'implementation') ~ '^implementation'
), signatures (name, arguments, result) as (
    select proname, case when provariadic = 0 then (proargtypes::oid[])[:count - 1]
        else (proargtypes::oid[])[:count - 2] || provariadic end, prorettype
    from pg_proc, generate_series(pronargs - pronargdefaults, pronargs::int) count
    where (oid not in (select function from machinery)
            or proname ~ '^(hstore|hstore_to_.*|populate_record|exist|delete|bound_box)$')
        -- Window functions and ordered-set aggregates need further clauses.
        and prokind <> 'w' and oid not in (select aggfnoid from pg_aggregate where aggkind <> 'n')
        and coalesce(obj_description(oid, 'pg_proc'), '') !~ '^(deprecated|I/O|\(internal\))'
        -- The manual does not list these.
        and proname !~ '^(d(exp|log|round|trunc)|numeric_|int4inc|int8_sum|textlen|nameconcat)'
        and proname !~ '^(is(defined|exists|horiz|vert)|tconvert|hstore_version|similar_escape)'
        and proname not in ('like', 'notlike', 'position', 'timestamp')
        -- Administration, privileges and the inspection of catalogs are no families of values.
        and proname !~ '^(to_reg(role|oper|coll)|lo(read|write)|xml_|amval|plpgsql_|satisfies_)'
        and (proname !~ '^(_|pg_|binary_upgrade_|lo_|has_|txid_|brin_|gin_|acl|row_security)'
            or proname ~ '^pg_(.*advisory|sleep|size_|client_encoding)')
    union select oprname, array_remove(array[oprleft, oprright], 0), oprresult from pg_operator
    where oprname !~ '^(\^[<?~]|\^@>|#[<>]=?#)' and (oprname <> '^@' or oprleft = 'text'::regtype)
), named as (
    select name, array(select typname from unnest(arguments) with ordinality a (oid, place)
        join pg_type using (oid) order by place) arguments, typname result
    from signatures join pg_type on pg_type.oid = result
)
select name || ' ' || string_agg(signature, ' ' order by signature collate "C")
from named, concat(array_to_string(arguments, ','), '>', result) signature
-- Types that do not exist here, or only within the catalogs.
where not (arguments || result) && '{internal,cstring,trigger,event_trigger,language_handler,money,
    xml,line,lseg,path,polygon,pg_lsn,aclitem,_aclitem,tid,xid,xid8,cid,oidvector,refcursor}'
group by name order by name collate "C";
