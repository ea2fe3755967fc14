import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.util.ExceptionUtils;

/**
 * Runs SQL jobs on one embedded cluster. The argument is Flink's configuration in JSON.
 *
 * <p>Each input line is a {@link Job} in JSON, which is planned, or "run", which runs the planned job to its end.
 * The answer is one line: "ok" or an error.
 */
public class FlinkJobs {
    public record Job(String[] sources, String query, String key, String sinkOptions) {}

    @SuppressWarnings("unchecked")
    public static void main(String[] args) throws Exception {
        var json = new ObjectMapper();
        var config = Configuration.fromMap(json.readValue(args[0], Map.class));
        var layout = new MiniClusterConfiguration.Builder()
            .setConfiguration(config)
            .setNumSlotsPerTaskManager(Integer.parseInt(config.getString("parallelism.default", "1")));
        try (var cluster = new MiniCluster(layout.build())) {
            cluster.start();
            var input = new BufferedReader(new InputStreamReader(System.in));
            JobGraph planned = null;
            for (String line; (line = input.readLine()) != null; ) {
                try {
                    if (line.equals("run")) {
                        cluster.executeJobBlocking(planned);
                    } else {
                        planned = plan(config, json.readValue(line, Job.class));
                    }
                    System.out.println("ok");
                } catch (Exception error) {
                    error.printStackTrace();
                    Throwable cause = ExceptionUtils.findThrowable(error, e -> e.getCause() == null).orElse(error);
                    System.out.println(cause.toString().replace('\n', ' '));
                }
            }
        }
    }

    private static JobGraph plan(Configuration config, Job job) {
        var streams = StreamExecutionEnvironment.getExecutionEnvironment(config);
        var settings = EnvironmentSettings.newInstance().inStreamingMode().withConfiguration(config).build();
        var tables = StreamTableEnvironment.create(streams, settings);
        for (String statement : job.sources()) {
            tables.executeSql(statement);
        }
        var result = tables.sqlQuery(job.query());
        String columns = result.getResolvedSchema().getColumns().stream()
            .map(column -> "`" + column.getName().toUpperCase(Locale.ROOT) + "` "
                + column.getDataType().getLogicalType().asSerializableString())
            .collect(Collectors.joining(", "));
        String key = job.key().isEmpty() ? "" : ", PRIMARY KEY (" + job.key() + ") NOT ENFORCED";
        tables.executeSql("CREATE TABLE sink (" + columns + key + ") WITH (" + job.sinkOptions() + ")");
        tables.createStatementSet().addInsert("sink", result).attachAsDataStream();
        return streams.getStreamGraph().getJobGraph();
    }
}
