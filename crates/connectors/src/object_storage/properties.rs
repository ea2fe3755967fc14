//! The properties of both connectors, with the names and defaults of Confluent's.

use ottla_connect_api::config::ConfigType::{Boolean, Class, Int, List, Long, Password, String as Text};
use ottla_connect_api::config::Importance::{High, Low, Medium};
use ottla_connect_api::config::Valid::{Any, AtLeast, Between, NotEmpty, OneOf};
use ottla_connect_api::config::{ConfigKey, Unserved, key, no_effect, refused};

/// The smallest part that S3 takes.
const MIN_PART: i64 = 5 << 20;

pub(super) const FORMAT: ConfigKey = key(
    "format.class",
    Class,
    None,
    Any,
    High,
    "The format of files: JsonFormat, AvroFormat, ParquetFormat or ByteArrayFormat, also with Confluent's package.",
);
pub(super) const FLUSH_SIZE: ConfigKey =
    key("flush.size", Int, None, AtLeast(1), High, "The records of a partition after which its files end.");
pub(super) const ROTATE_INTERVAL: ConfigKey = key(
    "rotate.interval.ms",
    Long,
    Some("-1"),
    AtLeast(-1),
    High,
    "The time between the first and the last record of a file, by timestamp.extractor. Needs a partitioner that goes by time.",
);
pub(super) const ROTATE_SCHEDULE: ConfigKey = key(
    "rotate.schedule.interval.ms",
    Long,
    Some("-1"),
    AtLeast(-1),
    Medium,
    "Files end at multiples of this time after midnight, also without new records. Records can be in two files then, after a task has failed.",
);
pub(super) const ROTATE_ON_PARTITION: ConfigKey = key(
    "rotate.file.on.partition.change",
    Boolean,
    Some("true"),
    Any,
    Low,
    "Whether files also end when the directory changes, if rotate.interval.ms is set.",
);
pub(super) const MAX_OPEN: ConfigKey = key(
    "partitioner.max.open.files",
    Int,
    Some("-1"),
    AtLeast(-1),
    Low,
    "The most files that a partition writes at the same time; -1 for no limit. They end when a record needs one more.",
);
pub(super) const SCHEMA_COMPATIBILITY: ConfigKey = key(
    "schema.compatibility",
    Text,
    Some("NONE"),
    OneOf(&["NONE", "BACKWARD", "FORWARD", "FULL"]),
    High,
    "Files end when the schema of the records changes, as with NONE. No record takes the schema of another.",
);
pub(super) const RETRY_BACKOFF: ConfigKey = key(
    "retry.backoff.ms",
    Long,
    Some("5000"),
    AtLeast(0),
    Low,
    "The wait before records are read and written again, after the store was out of reach for longer.",
);
pub(super) const OFFSET_WIDTH: ConfigKey = key(
    "filename.offset.zero.pad.width",
    Int,
    Some("10"),
    Between(0, 100),
    Low,
    "The digits of the offset in the name of a file.",
);
pub(super) const AVRO_CODEC: ConfigKey =
    key("avro.codec", Text, Some("null"), OneOf(&["null", "deflate", "snappy"]), Low, "The compression of Avro files.");
pub(super) const PARQUET_CODEC: ConfigKey = key(
    "parquet.codec",
    Text,
    Some("snappy"),
    OneOf(&["none", "snappy", "zstd"]),
    Low,
    "The compression of Parquet files.",
);
pub(super) const ENHANCED_AVRO: ConfigKey = key(
    "enhanced.avro.schema.support",
    Boolean,
    Some("true"),
    Any,
    Low,
    "Whether enums stay enums in Avro files, and records keep their namespaces.",
);
pub(super) const CONNECT_META_DATA: ConfigKey = key(
    "connect.meta.data",
    Boolean,
    Some("true"),
    Any,
    Low,
    "Whether the schemas of Avro files keep the names and parameters of Connect's schemas.",
);
pub(super) const OPTIONAL_MAP_KEYS: ConfigKey = key(
    "allow.optional.map.keys",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether a map with optional strings as keys is a map in Avro files.",
);
pub(super) const JSON_DECIMALS: ConfigKey = key(
    "json.decimal.format",
    Text,
    Some("BASE64"),
    OneOf(&["BASE64", "NUMERIC"]),
    Medium,
    "Whether decimal numbers in JSON files are bytes in base64, or numbers.",
);
pub(super) const BYTES_EXTENSION: ConfigKey = key(
    "format.bytearray.extension",
    Text,
    Some(".bin"),
    Any,
    Low,
    "The ending of the names of files with ByteArrayFormat.",
);
pub(super) const BYTES_SEPARATOR: ConfigKey =
    key("format.bytearray.separator", Text, Some("\n"), Any, Low, "The text after each record with ByteArrayFormat.");

pub(super) const TOPICS_DIR: ConfigKey =
    key("topics.dir", Text, Some("topics"), Any, High, "The directory with all files.");
pub(super) const DIRECTORY_DELIM: ConfigKey =
    key("directory.delim", Text, Some("/"), NotEmpty, Medium, "The text between directories.");
pub(super) const FILE_DELIM: ConfigKey = key(
    "file.delim",
    Text,
    Some("+"),
    Any,
    Medium,
    "The text between topic, partition and offset in the name of a file.",
);
pub(super) const STORE_URL: ConfigKey = key(
    "store.url",
    Text,
    Some(""),
    Any,
    High,
    "The address of another server with the protocol of the store, such as http://localhost:9000.",
);
pub(super) const STORAGE_CLASS: ConfigKey =
    key("storage.class", Class, Some(""), Any, Low, "Has no effect: the connector has one store.");

pub(super) const PARTITIONER: ConfigKey = key(
    "partitioner.class",
    Class,
    Some("io.confluent.connect.storage.partitioner.DefaultPartitioner"),
    Any,
    High,
    "What chooses the directory of a record: DefaultPartitioner, FieldPartitioner, TimeBasedPartitioner, DailyPartitioner or HourlyPartitioner.",
);
pub(super) const PARTITION_FIELDS: ConfigKey = key(
    "partition.field.name",
    List,
    Some(""),
    Any,
    Medium,
    "The fields whose values name the directories of FieldPartitioner. A dot leads to a field of a field.",
);
pub(super) const PARTITION_DURATION: ConfigKey = key(
    "partition.duration.ms",
    Long,
    Some("-1"),
    AtLeast(-1),
    Medium,
    "The time for which TimeBasedPartitioner keeps a directory.",
);
pub(super) const PATH_FORMAT: ConfigKey = key(
    "path.format",
    Text,
    Some(""),
    Any,
    Medium,
    "The directories of TimeBasedPartitioner, such as 'year'=YYYY/'month'=MM/'day'=dd/'hour'=HH.",
);
pub(super) const LOCALE: ConfigKey =
    key("locale", Text, Some(""), Any, Medium, "The language of names in path.format, which is English.");
pub(super) const TIMEZONE: ConfigKey = key(
    "timezone",
    Text,
    Some(""),
    Any,
    Medium,
    "The time zone of directories and of rotate.schedule.interval.ms, such as Europe/Paris, UTC or +02:00.",
);
pub(super) const EXTRACTOR: ConfigKey = key(
    "timestamp.extractor",
    Text,
    Some("Wallclock"),
    OneOf(&["Wallclock", "Record", "RecordField"]),
    Medium,
    "The time of a record: the present, the record's timestamp, or a field.",
);
pub(super) const TIMESTAMP_FIELD: ConfigKey =
    key("timestamp.field", Text, Some("timestamp"), NotEmpty, Medium, "The field for timestamp.extractor=RecordField.");

pub(super) const NULL_VALUES: ConfigKey = key(
    "behavior.on.null.values",
    Text,
    Some("fail"),
    OneOf(&["ignore", "fail", "write"]),
    Low,
    "What happens to records without a value. With write, their keys go to files in a directory of their own.",
);
pub(super) const REPORT_NULL: ConfigKey = key(
    "report.null.values.to.dlq",
    Boolean,
    Some("true"),
    Any,
    Low,
    "Whether the dead letter queue gets the records without a value that are ignored.",
);
pub(super) const TOMBSTONES: ConfigKey = key(
    "tombstone.encoded.partition",
    Text,
    Some("tombstone"),
    NotEmpty,
    Low,
    "The directory of the records without a value.",
);
pub(super) const STORE_KEYS: ConfigKey =
    key("store.kafka.keys", Boolean, Some("false"), Any, Low, "Whether keys are written, to files of their own.");
pub(super) const STORE_HEADERS: ConfigKey =
    key("store.kafka.headers", Boolean, Some("false"), Any, Low, "Whether headers are written, to files of their own.");
const OTHER_FORMAT: Option<&str> = Some("AvroFormat");
pub(super) const KEYS_FORMAT: ConfigKey =
    key("keys.format.class", Class, OTHER_FORMAT, Any, Low, "The format of the files with keys.");
pub(super) const HEADERS_FORMAT: ConfigKey =
    key("headers.format.class", Class, OTHER_FORMAT, Any, Low, "The format of the files with headers.");
pub(super) const SCHEMA_AFFIX: ConfigKey = key(
    "s3.schema.partition.affix.type",
    Text,
    Some("NONE"),
    OneOf(&["NONE", "PREFIX", "SUFFIX"]),
    Low,
    "Whether a directory with the name of the schema comes before or after the partitioner's.",
);

pub(super) const S3_BUCKET: ConfigKey = key("s3.bucket.name", Text, None, NotEmpty, High, "The bucket.");
pub(super) const S3_REGION: ConfigKey =
    key("s3.region", Text, Some("us-west-2"), NotEmpty, Medium, "The region of the bucket.");
pub(super) const S3_PART_SIZE: ConfigKey = key(
    "s3.part.size",
    Int,
    Some("26214400"),
    Between(MIN_PART, i32::MAX as i64),
    High,
    "The bytes of a part of a file. Each open file has up to two parts in memory.",
);
pub(super) const S3_KEY_ID: ConfigKey = key(
    "aws.access.key.id",
    Text,
    Some(""),
    Any,
    High,
    "The access key. By default that of the environment, of the shared credentials file, of the container or of the instance.",
);
pub(super) const S3_SECRET: ConfigKey =
    key("aws.secret.access.key", Password, Some(""), Any, High, "The secret of the access key.");
pub(super) const S3_ENCRYPTION: ConfigKey = key(
    "s3.ssea.name",
    Text,
    Some(""),
    OneOf(&["", "AES256", "aws:kms", "aws:kms:dsse"]),
    Low,
    "The encryption of files by the server.",
);
pub(super) const S3_KMS_KEY: ConfigKey =
    key("s3.sse.kms.key.id", Text, Some(""), Any, Low, "The key of the encryption with aws:kms.");
pub(super) const S3_PATH_STYLE: ConfigKey = key(
    "s3.path.style.access.enabled",
    Boolean,
    Some("true"),
    Any,
    Low,
    "Whether the bucket is a part of the path, and not of the host name.",
);
pub(super) const S3_COMPRESSION: ConfigKey = key(
    "s3.compression.type",
    Text,
    Some("none"),
    OneOf(&["none", "gzip"]),
    Low,
    "The compression of files with JsonFormat or ByteArrayFormat.",
);
pub(super) const S3_COMPRESSION_LEVEL: ConfigKey =
    key("s3.compression.level", Int, Some("-1"), Between(-1, 9), Low, "The level of gzip; -1 for the usual one.");

pub(super) const GCS_BUCKET: ConfigKey = ConfigKey { name: "gcs.bucket.name", ..S3_BUCKET };
pub(super) const GCS_PART_SIZE: ConfigKey = ConfigKey { name: "gcs.part.size", ..S3_PART_SIZE };
pub(super) const GCS_COMPRESSION: ConfigKey = ConfigKey { name: "gcs.compression.type", ..S3_COMPRESSION };
pub(super) const GCS_COMPRESSION_LEVEL: ConfigKey = ConfigKey { name: "gcs.compression.level", ..S3_COMPRESSION_LEVEL };
pub(super) const GCS_CREDENTIALS_PATH: ConfigKey = key(
    "gcs.credentials.path",
    Text,
    Some(""),
    Any,
    High,
    "The file with the credentials. By default that of GOOGLE_APPLICATION_CREDENTIALS, or those of the instance.",
);
pub(super) const GCS_CREDENTIALS: ConfigKey =
    key("gcs.credentials.json", Password, Some(""), Any, High, "The content of such a file.");

const NO_TAGS: &str = "remove it: files get no tags";
const NO_PROXY: &str = "remove it: the connector connects without a proxy";
const RETRIES: &str = "requests are always repeated for a while";
const CREDENTIALS: &[&str] = &[
    "DefaultAWSCredentialsProviderChain",
    "DefaultCredentialsProvider",
    "com.amazonaws.auth.DefaultAWSCredentialsProviderChain",
    "software.amazon.awssdk.auth.credentials.DefaultCredentialsProvider",
];
const PROVIDER: Unserved = refused(
    "s3.credentials.provider.class",
    CREDENTIALS,
    "remove it, and set aws.access.key.id and aws.secret.access.key; without them the connector uses the worker's credentials",
);

/// Properties of the Java source connector that are refused.
pub(super) const UNSERVED_BY_SOURCE: &[Unserved] = &[PROVIDER];

/// Properties of the Java connectors that are refused, or have no effect.
pub(super) const UNSERVED: &[Unserved] = &[
    refused("gcs.proxy.url", &[], NO_PROXY),
    refused("hive.integration", &["false"], "remove it: there is no Hive"),
    refused("s3.acl.canned", &[], "remove it: the policy of the bucket says who may read files"),
    PROVIDER,
    refused("s3.object.tagging", &["false"], NO_TAGS),
    refused("s3.object.tagging.key.value.pairs", &[], NO_TAGS),
    refused("s3.proxy.url", &[], NO_PROXY),
    refused("s3.sse.customer.key", &[], "remove it: the server encrypts files with keys of its own, or of KMS"),
    refused("s3.wan.mode", &["false"], "remove it, and name the endpoint in store.url"),
    no_effect("enable.conditional.writes", "files replace those of the same name"),
    no_effect("max.write.duration.ms", RETRIES),
    no_effect("s3.part.retries", RETRIES),
    no_effect("s3.retry.backoff.ms", RETRIES),
];

/// A table with the properties that both connectors have.
macro_rules! with_common {
    ($($key:expr),* $(,)?) => {
        &[
            $($key,)*
            FORMAT,
            FLUSH_SIZE,
            ROTATE_INTERVAL,
            ROTATE_SCHEDULE,
            ROTATE_ON_PARTITION,
            MAX_OPEN,
            SCHEMA_COMPATIBILITY,
            RETRY_BACKOFF,
            OFFSET_WIDTH,
            AVRO_CODEC,
            PARQUET_CODEC,
            ENHANCED_AVRO,
            CONNECT_META_DATA,
            OPTIONAL_MAP_KEYS,
            JSON_DECIMALS,
            BYTES_EXTENSION,
            BYTES_SEPARATOR,
            TOPICS_DIR,
            DIRECTORY_DELIM,
            FILE_DELIM,
            STORE_URL,
            STORAGE_CLASS,
            PARTITIONER,
            PARTITION_FIELDS,
            PARTITION_DURATION,
            PATH_FORMAT,
            LOCALE,
            TIMEZONE,
            EXTRACTOR,
            TIMESTAMP_FIELD,
            NULL_VALUES,
            REPORT_NULL,
            TOMBSTONES,
            STORE_KEYS,
            STORE_HEADERS,
            KEYS_FORMAT,
            HEADERS_FORMAT,
        ]
    };
}

/// The properties of `S3SinkConnector`.
pub(super) const S3: &[ConfigKey] = with_common![
    S3_BUCKET,
    S3_REGION,
    S3_PART_SIZE,
    S3_KEY_ID,
    S3_SECRET,
    S3_ENCRYPTION,
    S3_KMS_KEY,
    S3_PATH_STYLE,
    S3_COMPRESSION,
    S3_COMPRESSION_LEVEL,
    SCHEMA_AFFIX,
];

/// The properties of `GcsSinkConnector`.
pub(super) const GCS: &[ConfigKey] = with_common![
    GCS_BUCKET,
    GCS_PART_SIZE,
    GCS_CREDENTIALS_PATH,
    GCS_CREDENTIALS,
    GCS_COMPRESSION,
    GCS_COMPRESSION_LEVEL,
];
