"""Spark writes Parquet files to the bucket `lake`, and reads them. S3_ADDRESS

It needs org.apache.hadoop:hadoop-aws. The key is that in AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY.
"""

import os
import sys

from pyspark.sql import SparkSession

settings = {
    "endpoint": f"http://{sys.argv[1]}",
    "endpoint.region": "us-east-1",
    "path.style.access": "true",
    "access.key": os.environ["AWS_ACCESS_KEY_ID"],
    "secret.key": os.environ["AWS_SECRET_ACCESS_KEY"],
}
builder = SparkSession.builder.master("local[2]").config("spark.ui.enabled", "false")
for name, value in settings.items():
    builder = builder.config(f"spark.hadoop.fs.s3a.{name}", value)
spark = builder.getOrCreate()

numbers = spark.range(1000).selectExpr("id as n", "id % 2 as odd")
numbers.write.mode("overwrite").partitionBy("odd").parquet("s3a://lake/spark")
counts = spark.read.parquet("s3a://lake/spark").groupBy("odd").count().orderBy("odd")
print([tuple(row) for row in counts.collect()])
