//! The client against scripted brokers. One binary, because linking each takes seconds.

mod support;

mod admin;
mod all_fields;
mod connection_against_a_scripted_broker;
mod consumer;
mod consumer_group;
mod consumer_protocol;
mod consumer_tracking;
mod lag;
mod leaders;
mod metrics;
mod producer;
mod producer_against_a_forgetful_broker;
mod public_structs;
mod range;
mod streams_group;
mod transactions;
mod unreachable;
