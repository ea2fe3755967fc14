import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UpdateFeaturesOptions;
import org.apache.kafka.clients.admin.UserScramCredentialDeletion;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;

/**
 * An administrator of a cluster of three makes the active controller write each kind of metadata record: things are created, changed
 * and removed, also twice. Nodes that replay those records later must describe the same cluster.
 */
final class Changes {
    /** Assignments of one partition in turn: it grows, is ordered anew, shrinks, and moves. */
    private static final List<List<Integer>> MOVES = List.of(List.of(1, 2, 3), List.of(3, 1, 2), List.of(3, 1), List.of(2, 3));

    private static final List<String> topics = new ArrayList<>();
    private static final List<ConfigResource> resources = new ArrayList<>();
    private static Set<String> described = Set.of();

    private Changes() {}

    /** Changes things whose names begin with a word, and remembers how the cluster is described then. */
    static String make(String name) throws Exception {
        changeTopics(name);
        changeConfigs(name);
        changeQuotas(name);
        changeCredentials(name);
        changeAcls(name);
        for (short level : new short[] {0, 1}) {
            var type = level == 0 ? FeatureUpdate.UpgradeType.SAFE_DOWNGRADE : FeatureUpdate.UpgradeType.UPGRADE;
            var update = Map.of("eligible.leader.replicas.version", new FeatureUpdate(level, type));
            Clients.get(Clients.admin.updateFeatures(update, new UpdateFeaturesOptions()).all());
        }
        // Brokers apply records in their order, so one that has this topic has all changes.
        String last = name + "-last";
        Clients.get(Clients.admin.createTopics(List.of(new NewTopic(last, 1, (short) 3))).all());
        Clients.until("all brokers have " + last, () -> {
            var logs = Clients.get(Clients.admin.describeLogDirs(List.of(1, 2, 3)).allDescriptions()).values();
            var partition = Clients.partition(last, 0);
            return logs.stream().allMatch(dirs -> dirs.values().stream().anyMatch(dir -> dir.replicaInfos().containsKey(partition)));
        });
        described = describe();
        return described.size() + " facts";
    }

    /** Compares the description with the one after the last changes. */
    static String stay() throws Exception {
        Set<String> now = describe();
        if (now.equals(described)) return now.size() + " facts";
        Set<String> lost = new TreeSet<>(described);
        lost.removeAll(now);
        now.removeAll(described);
        throw new AssertionError("no longer " + lost + ", but " + now);
    }

    private static void changeTopics(String name) throws Exception {
        var topic = new NewTopic(name, Map.of(0, List.of(1, 2))).configs(Map.of("retention.ms", "86400000"));
        Clients.get(Clients.admin.createTopics(List.of(topic)).all());
        Clients.get(Clients.admin.deleteTopics(List.of(name)).all());
        Clients.get(Clients.admin.createTopics(List.of(topic)).all());
        Clients.get(Clients.admin.createPartitions(Map.of(name, NewPartitions.increaseTo(3))).all());
        Clients.awaitLeaders(name, 3);
        var partition = Clients.partition(name, 0);
        for (List<Integer> replicas : MOVES) {
            var target = Optional.of(new NewPartitionReassignment(replicas));
            Clients.get(Clients.admin.alterPartitionReassignments(Map.of(partition, target)).all());
            Clients.until(name + " is on " + replicas, () -> replicasOf(name).get(0).equals(replicas));
        }
        Clients.get(Clients.admin.electLeaders(ElectionType.PREFERRED, null).partitions());
        topics.add(name);
    }

    private static void changeConfigs(String name) throws Exception {
        changeConfig(new ConfigResource(ConfigResource.Type.TOPIC, name), "min.insync.replicas", "1", "retention.ms");
        changeConfig(new ConfigResource(ConfigResource.Type.BROKER, ""), "log.retention.ms", "700000000", "log.roll.ms");
        changeConfig(new ConfigResource(ConfigResource.Type.BROKER, "2"), "max.connections", "5000", "log.roll.ms");
        changeConfig(new ConfigResource(ConfigResource.Type.GROUP, name), "consumer.session.timeout.ms", "50000", "share.auto.offset.reset");
        changeConfig(new ConfigResource(ConfigResource.Type.CLIENT_METRICS, name), "interval.ms", "60000", "match");
    }

    /** Sets one property, and deletes another one that may not be set. */
    private static void changeConfig(ConfigResource resource, String set, String value, String deleted) throws Exception {
        var changes = List.of(
            new AlterConfigOp(new ConfigEntry(set, value), AlterConfigOp.OpType.SET),
            new AlterConfigOp(new ConfigEntry(deleted, null), AlterConfigOp.OpType.DELETE));
        Clients.get(Clients.admin.incrementalAlterConfigs(Map.of(resource, changes)).all());
        if (!resources.contains(resource)) resources.add(resource);
    }

    private static void changeQuotas(String name) throws Exception {
        var kept = new ClientQuotaEntity(Map.of(ClientQuotaEntity.USER, name, ClientQuotaEntity.CLIENT_ID, name));
        var removed = new ClientQuotaEntity(Map.of(ClientQuotaEntity.USER, name));
        for (Double rate : new Double[] {1e6, null, null}) {
            var changes = List.of(
                new ClientQuotaAlteration(kept, List.of(new ClientQuotaAlteration.Op("consumer_byte_rate", 2e6))),
                new ClientQuotaAlteration(removed, List.of(new ClientQuotaAlteration.Op("producer_byte_rate", rate))));
            Clients.get(Clients.admin.alterClientQuotas(changes).all());
        }
    }

    private static void changeCredentials(String name) throws Exception {
        for (ScramMechanism mechanism : List.of(ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512, ScramMechanism.SCRAM_SHA_512)) {
            var credential = new UserScramCredentialUpsertion(name, new ScramCredentialInfo(mechanism, 4096), "secret");
            Clients.get(Clients.admin.alterUserScramCredentials(List.of(credential)).all());
        }
        var deletion = new UserScramCredentialDeletion(name, ScramMechanism.SCRAM_SHA_256);
        Clients.get(Clients.admin.alterUserScramCredentials(List.of(deletion)).all());
    }

    private static void changeAcls(String name) throws Exception {
        var pattern = new ResourcePattern(ResourceType.TOPIC, name, PatternType.PREFIXED);
        var read = new AclBinding(pattern, new AccessControlEntry("User:" + name, "10.0.0.0/8", AclOperation.READ, AclPermissionType.ALLOW));
        var write = new AclBinding(pattern, new AccessControlEntry("User:" + name, "*", AclOperation.WRITE, AclPermissionType.DENY));
        Clients.get(Clients.admin.createAcls(List.of(read, write)).all());
        Clients.get(Clients.admin.createAcls(List.of(read)).all());
        var byName = new AclBindingFilter(AclBindingFilter.ANY.patternFilter(), write.entry().toFilter());
        Clients.get(Clients.admin.deleteAcls(List.of(write.toFilter(), byName)).all());
    }

    private static List<List<Integer>> replicasOf(String topic) throws Exception {
        var partitions = Clients.get(Clients.admin.describeTopics(List.of(topic)).allTopicNames()).get(topic).partitions();
        return partitions.stream().map(partition -> partition.replicas().stream().map(Node::id).toList()).toList();
    }

    private static Set<String> describe() throws Exception {
        Set<String> facts = new TreeSet<>();
        for (String topic : topics) facts.add(topic + " on " + replicasOf(topic));
        Clients.get(Clients.admin.describeConfigs(resources).all()).forEach((resource, config) -> {
            var dynamic = config.entries().stream().filter(entry -> entry.source().name().startsWith("DYNAMIC"));
            dynamic.forEach(entry -> facts.add(resource + " " + entry.name() + "=" + entry.value()));
        });
        Clients.get(Clients.admin.describeClientQuotas(ClientQuotaFilter.all()).entities())
            .forEach((entity, quotas) -> facts.add(entity + " " + quotas));
        Clients.get(Clients.admin.describeUserScramCredentials().all())
            .forEach((user, credentials) -> facts.add(user + " " + credentials.credentialInfos()));
        Clients.get(Clients.admin.describeAcls(AclBindingFilter.ANY).values()).forEach(acl -> facts.add(acl.toString()));
        Clients.get(Clients.admin.describeFeatures().featureMetadata()).finalizedFeatures().forEach((feature, levels) -> {
            // The quorum becomes dynamic between two descriptions.
            if (!feature.equals("kraft.version")) facts.add(feature + " " + levels.maxVersionLevel());
        });
        return facts;
    }
}
