//! Over HTTP, nobody can do or see more than a Kafka client with the same credentials.
