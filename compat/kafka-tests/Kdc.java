package kafkatests;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.Map;

/** One MIT Kerberos KDC for all cases of a JVM. Kafka's harness would start an ApacheDS server for each case. */
final class Kdc {
    private static final Path DIR = Path.of(System.getProperty("java.io.tmpdir"), "kdc");
    private static final Path CONFIG = DIR.resolve("krb5.conf");

    static void writeKeytabs(Path server, Path client) throws Exception {
        if (!Files.exists(DIR.resolve("principals"))) {
            start();
        }
        Files.copy(DIR.resolve("server.keytab"), server, StandardCopyOption.REPLACE_EXISTING);
        Files.copy(DIR.resolve("client.keytab"), client, StandardCopyOption.REPLACE_EXISTING);
    }

    /** Java reads the configuration once, possibly before a test needs the KDC. */
    static void configure() throws IOException {
        Files.createDirectories(DIR);
        Files.writeString(CONFIG, """
            [libdefaults]
            default_realm = EXAMPLE.COM
            udp_preference_limit = 1
            dns_lookup_kdc = false
            dns_canonicalize_hostname = false
            qualify_shortname = ""
            [realms]
            EXAMPLE.COM = {
              kdc = 127.0.0.1:88
              database_name = %1$s/principals
              key_stash_file = %1$s/stash
            }
            """.formatted(DIR));
        System.setProperty("java.security.krb5.conf", CONFIG.toString());
    }

    private static void start() throws Exception {
        run("/usr/sbin/kdb5_util", "create", "-s", "-P", "password");
        addPrincipal("kafka/localhost", "server.keytab");
        addPrincipal("client", "client.keytab");
        addPrincipal("client2", "client.keytab");
        // The daemon detaches once it listens, and ends with the PID namespace.
        run("/usr/sbin/krb5kdc");
    }

    private static void addPrincipal(String name, String keytab) throws Exception {
        run("/usr/sbin/kadmin.local", "addprinc", "-randkey", name);
        run("/usr/sbin/kadmin.local", "ktadd", "-k", DIR.resolve(keytab).toString(), name);
    }

    private static void run(String... command) throws Exception {
        Path log = DIR.resolve("log");
        var builder = new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(log.toFile());
        builder.environment().putAll(Map.of("KRB5_CONFIG", CONFIG.toString(), "KRB5_KDC_PROFILE", CONFIG.toString()));
        if (builder.start().waitFor() != 0) {
            throw new IOException(command[0] + ": " + Files.readString(log));
        }
    }
}
