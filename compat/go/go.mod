module ottla/compat

go 1.27.0

require (
	github.com/confluentinc/confluent-kafka-go/v2 v2.16.1
	github.com/segmentio/kafka-go v0.4.51
)

require (
	github.com/klauspost/compress v1.17.9 // indirect
	github.com/pierrec/lz4/v4 v4.1.15 // indirect
)
