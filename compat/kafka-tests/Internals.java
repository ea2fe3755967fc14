package kafkatests;

import static java.util.concurrent.CompletableFuture.completedFuture;

import java.io.File;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.function.Function;
import java.util.stream.Collectors;
import kafka.cluster.Partition;
import kafka.network.SocketServer;
import kafka.server.KafkaApis;
import kafka.server.ReplicaManager;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsPartition;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.record.internal.RecordBatch;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.common.requests.ListOffsetsResponse;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.Replicas;
import org.apache.kafka.metadata.authorizer.ClusterMetadataAuthorizer;
import org.apache.kafka.metadata.authorizer.StandardAcl;
import org.apache.kafka.server.BrokerLifecycleManager;
import org.apache.kafka.server.IntegrationTestUtils;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.common.KRaftVersion;
import org.apache.kafka.storage.internals.log.LogManager;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import org.mockito.MockMakers;
import org.mockito.Mockito;
import org.mockito.stubbing.Answer;
import scala.Option;
import scala.jdk.javaapi.OptionConverters;

/** Answers calls to the objects inside a Kafka server from what an Ottla node exposes: files, metrics and APIs. */
record Internals(Node node) {
    private interface Methods {
        /** Null if there is no answer. */
        Object answer(String method, Object[] args) throws Exception;
    }

    /** A method of a server or of one of its components. Methods with the same name have the same meaning. */
    Object answer(String method, Object[] args) throws Exception {
        return switch (method) {
            case "socketServer" -> fake(SocketServer.class, this::answer);
            case "controller" -> fake(Controller.class, this::controller);
            case "groupCoordinator" -> fake(GroupCoordinator.class, this::answer);
            case "replicaManager" -> fake(ReplicaManager.class, this::answer);
            case "logManager" -> fake(LogManager.class, this::answer);
            case "dataPlaneRequestProcessor" -> fake(KafkaApis.class, this::answer);
            case "lifecycleManager" -> fake(BrokerLifecycleManager.class, this::answer);
            case "tokenCache" -> fake(DelegationTokenCache.class, this::answer);
            case "metadataCache" -> metadataCache();
            case "authorizerPlugin" -> Option.when(!node.config.getString("authorizer.class.name").isEmpty(),
                () -> Plugin.wrapInstance(fake(ClusterMetadataAuthorizer.class, this::authorizer), null, "authorizer"));

            case "config" -> node.config;
            case "brokerId" -> node.id;
            case "brokerEpoch" -> node.image().cluster().broker(node.id).epoch();
            case "brokerState" -> node.servesClients() ? BrokerState.RUNNING : BrokerState.NOT_RUNNING;
            case "isShutdown" -> !node.servesClients();
            case "boundPort" -> node.port(((ListenerName) args[0]).value());
            case "socketServerFirstBoundPortFuture" -> completedFuture(node.port(node.controllerListener()));
            case "isConsumerGroupProtocolEnabled" ->
                node.image().features().finalizedVersions().containsKey("group.version");
            // The harnesses create the offsets topic with these.
            case "groupMetadataTopicConfigs" ->
                Map.of("cleanup.policy", "compact", "compression.type", "producer", "segment.bytes", "104857600");
            case "tokens" -> node.image().delegationTokens().tokens().values().stream()
                .map(token -> token.tokenInformation()).toList();
            case "liveLogDirs" -> node.config.logDirs().stream().map(File::new).toList();
            case "getLog" -> log((TopicPartition) args[0]);
            case "localLog" -> OptionConverters.toScala(log((TopicPartition) args[0]));
            case "localLogOrException" -> log((TopicPartition) args[0]).orElseThrow();
            case "onlinePartition" -> partition((TopicPartition) args[0]);
            default -> null;
        };
    }

    /** Tests keep the cache and poll it, so each call gets the current image. */
    private KRaftMetadataCache metadataCache() {
        return mock(KRaftMetadataCache.class, call -> {
            var cache = new KRaftMetadataCache(node.id, () -> KRaftVersion.KRAFT_VERSION_0);
            cache.setImage(node.image());
            return call.getMethod().invoke(cache, call.getRawArguments());
        });
    }

    private Object controller(String method, Object[] args) throws Exception {
        Map<String, Uuid> topicIds = node.image().topics().topicNameToIdView();
        return switch (method) {
            case "isActive" -> node.metric("kafka_server_raftmetrics_current_leader") == node.id;
            case "waitForReadyBrokers" -> {
                Cluster.awaitSameMetadata();
                yield completedFuture(null);
            }
            case "findAllTopicIds" -> completedFuture(new HashMap<>(topicIds));
            case "findTopicIds" -> completedFuture(topicIds.entrySet().stream()
                .collect(Collectors.toMap(Map.Entry::getKey, topic -> new ResultOrError<>(topic.getValue()))));
            default -> null;
        };
    }

    @SuppressWarnings("unchecked")
    private Object authorizer(String method, Object[] args) throws Exception {
        return switch (method) {
            case "acls" -> node.image().acls().acls().values().stream()
                .map(StandardAcl::toBinding).filter(((AclBindingFilter) args[0])::matches).toList();
            case "createAcls" -> {
                askController(admin -> admin.createAcls((List<AclBinding>) args[1]).all());
                yield List.of(completedFuture(AclCreateResult.SUCCESS));
            }
            case "deleteAcls" -> {
                askController(admin -> admin.deleteAcls((List<AclBindingFilter>) args[1]).all());
                yield List.of(completedFuture(new AclDeleteResult(List.of())));
            }
            default -> null;
        };
    }

    private void askController(Function<Admin, Future<?>> request) throws Exception {
        String address = "localhost:" + node.port(node.controllerListener());
        try (var admin = Admin.create(Map.of("bootstrap.controllers", address))) {
            request.apply(admin).get();
        }
        Cluster.awaitSameMetadata();
    }

    private Option<Partition> partition(TopicPartition partition) throws IOException {
        var topic = node.image().topics().getTopic(partition.topic());
        var state = topic == null ? null : topic.partitions().get(partition.partition());
        boolean isOnline = node.servesClients() && state != null && Replicas.contains(state.replicas, node.id);
        return Option.when(isOnline, () -> fake(Partition.class, (method, args) -> switch (method) {
            case "isLeader" -> state.leader == node.id;
            case "getLeaderEpoch" -> state.leaderEpoch;
            case "leaderReplicaIdOpt" -> Option.apply(state.leader);
            case "leaderLogIfLocal" -> OptionConverters.toScala(log(partition).filter(log -> state.leader == node.id));
            default -> null;
        }));
    }

    private Optional<UnifiedLog> log(TopicPartition partition) {
        Optional<File> found = node.config.logDirs().stream()
            .map(logDir -> new File(logDir, partition.toString()).getAbsoluteFile())
            .filter(File::exists)
            .findFirst();
        return found.map(dir -> fake(UnifiedLog.class, (method, args) -> switch (method) {
            case "dir" -> dir;
            case "parentDir" -> dir.getParent();
            case "logStartOffset" ->
                listOffset(partition, ListOffsetsRequest.DEBUGGING_REPLICA_ID, ListOffsetsRequest.EARLIEST_TIMESTAMP);
            case "highWatermark" ->
                listOffset(partition, ListOffsetsRequest.CONSUMER_REPLICA_ID, ListOffsetsRequest.LATEST_TIMESTAMP);
            case "logEndOffset" -> MetadataLog.batches(dir).stream().mapToLong(RecordBatch::nextOffset).max().orElse(0);
            default -> null;
        }));
    }

    private long listOffset(TopicPartition partition, int replicaId, long timestamp) throws Exception {
        var wanted = new ListOffsetsPartition().setPartitionIndex(partition.partition()).setTimestamp(timestamp);
        var request = ListOffsetsRequest.Builder.forReplica((short) 1, replicaId)
            .setTargetTimes(ListOffsetsRequest.toListOffsetsTopics(Map.of(partition, wanted)));
        int port = node.port(node.config.interBrokerListenerName().value());
        ListOffsetsResponse response = IntegrationTestUtils.connectAndReceive(request.build(), port);
        return response.topics().get(0).partitions().get(0).offset();
    }

    /** A call without an answer fails the case. It throws an Error, because tests retry after exceptions. */
    private static <T> T fake(Class<T> type, Methods methods) {
        return mock(type, call -> {
            String name = call.getMethod().getName();
            Object result = name.equals("toString") ? type.getName() : methods.answer(name, call.getArguments());
            if (result == null) {
                throw new Error("needs " + type.getSimpleName() + "." + name);
            }
            return result;
        });
    }

    private static <T> T mock(Class<T> type, Answer<?> answer) {
        var settings = Mockito.withSettings().mockMaker(MockMakers.SUBCLASS).stubOnly();
        return Mockito.mock(type, settings.defaultAnswer(answer));
    }
}
