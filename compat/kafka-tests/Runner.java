package kafkatests;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;
import org.apache.kafka.common.utils.Utils;
import org.junit.jupiter.api.TestTemplate;
import org.junit.platform.commons.annotation.Testable;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.engine.DiscoverySelector;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs test methods for xtask, one at a time: tests change System.out and the login configuration of their JVM.
 * Each line of standard input is a request, and a line "done" ends its response.
 *
 * <pre>
 * list CLASS                    a line for each test method
 * run CLASS METHOD [NUMBER...]  "NUMBER ok" or "NUMBER failed CAUSE" for all cases, or for those with the numbers
 * </pre>
 *
 * A case that passes without a server says nothing about the server, and is not reported.
 */
public final class Runner implements TestExecutionListener {
    private static final PrintStream RESPONSES = System.out;
    private static final int CAUSE_LENGTH_MAX = 10_000;
    private static volatile boolean startedServer;

    private final Class<?> type;
    private final Method method;

    private Runner(Class<?> type, Method method) {
        this.type = type;
        this.method = method;
    }

    public static void main(String[] args) throws Exception {
        var requests = new BufferedReader(new InputStreamReader(System.in));
        System.setIn(InputStream.nullInputStream());
        System.setOut(System.err);
        Kdc.configure();
        Harness.register();
        if (Node.BINARY != null) {
            Servers.register();
        }
        Patches.before("kafka.server.ControllerServer", "startup", () -> startedServer = true);
        Patches.install();
        for (String line; (line = requests.readLine()) != null; RESPONSES.println("done")) {
            List<String> words = List.of(line.split(" "));
            Class<?> type = Class.forName(words.get(1), false, Runner.class.getClassLoader());
            var methods = AnnotationSupport.findAnnotatedMethods(type, Testable.class, HierarchyTraversalMode.TOP_DOWN);
            for (Method method : methods) {
                if (words.get(0).equals("list")) {
                    RESPONSES.println(method.getName());
                } else if (method.getName().equals(words.get(2))) {
                    new Runner(type, method).run(words.subList(3, words.size()));
                }
            }
        }
        Runtime.getRuntime().halt(0);
    }

    private void run(List<String> numbers) {
        DiscoverySelector selector = DiscoverySelectors.selectMethod(type, method);
        if (!numbers.isEmpty() && AnnotationSupport.isAnnotated(method, TestTemplate.class)) {
            int[] indexes = numbers.stream().mapToInt(number -> Integer.parseInt(number) - 1).toArray();
            selector = DiscoverySelectors.selectIteration(selector, indexes);
        }
        var request = LauncherDiscoveryRequestBuilder.request()
            .selectors(selector)
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
            // The duration of a whole test depends on the load of the machine. xtask ends a case that hangs.
            .configurationParameter("junit.jupiter.execution.timeout.mode", "disabled");
        LauncherFactory.create().execute(request.build(), this);
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        Thread.interrupted();
        String invocation = test.getUniqueIdObject().getLastSegment().getValue();
        String number = invocation.startsWith("#") ? invocation.substring(1) : "1";
        String logs = Cluster.close();
        if (logs.contains("panicked")) {
            result = TestExecutionResult.failed(new AssertionError("a node panicked"));
        }
        if (result.getStatus() == TestExecutionResult.Status.FAILED) {
            Throwable error = result.getThrowable().orElseThrow();
            save(number, test.getDisplayName() + "\n" + Utils.stackTrace(error) + logs);
            RESPONSES.println(number + " failed " + cause(error));
        } else if (result.getStatus() == TestExecutionResult.Status.SUCCESSFUL && startedServer) {
            RESPONSES.println(number + " ok");
        }
        startedServer = false;
    }

    private void save(String number, String report) {
        String name = type.getSimpleName() + "." + method.getName() + "." + number;
        try {
            Files.writeString(Path.of(System.getProperty("failures"), name), report);
        } catch (IOException e) {
            e.printStackTrace();
        }
    }

    /** The line of the test method that failed, and the innermost exception. */
    private String cause(Throwable error) {
        String place = Stream.of(error.getStackTrace())
            .filter(frame -> frame.getMethodName().equals(method.getName()))
            .map(frame -> "line " + frame.getLineNumber())
            .findFirst()
            .orElse("fixture");
        while (error.getCause() != null) {
            error = error.getCause();
        }
        String name = error instanceof AssertionError ? "" : error.getClass().getSimpleName() + ": ";
        String cause = (place + ": " + name + error.getMessage()).replaceAll("[\\s\\p{Cntrl}]+", " ");
        return cause.substring(0, Math.min(cause.length(), CAUSE_LENGTH_MAX));
    }
}
