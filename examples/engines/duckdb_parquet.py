"""DuckDB writes Parquet files to the bucket `lake`, and reads them. S3_ADDRESS [HTTPFS_FILE]

The key is that in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
"""

import os
import sys

import duckdb

address, *extension = sys.argv[1:]
database = duckdb.connect()
database.load_extension(extension[0] if extension else "httpfs")
database.execute(
    "create secret (type s3, endpoint ?, key_id ?, secret ?, url_style 'path', use_ssl false)",
    [address, os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]],
)
database.execute("""copy (select n, n % 2 as odd from range(1000) numbers(n))
    to 's3://lake/duckdb' (format parquet, partition_by odd, overwrite_or_ignore)""")
counts = "select odd, count(n) from 's3://lake/duckdb/*/*.parquet' group by odd order by odd"
print(database.execute(counts).fetchall())
