package kafkatests;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.requests.SaslAuthenticateRequest;
import org.apache.kafka.common.requests.SaslHandshakeRequest;
import org.apache.kafka.server.IntegrationTestUtils;

/** Accepts plaintext connections, and forwards each to a SASL listener as the user "client". */
final class Relay implements AutoCloseable {
    /** The names of the two ports. */
    static final String LISTENER = "CLIENT";
    static final String TARGET = "relay target";

    private final ServerSocket server;

    Relay(int port, int target) throws IOException {
        server = new ServerSocket(port, 0, InetAddress.getLoopbackAddress());
        spawn(() -> {
            while (true) {
                Socket client = server.accept();
                spawn(() -> forward(client, target));
            }
        });
    }

    private static long forward(Socket client, int target) throws Exception {
        try (client; var node = new Socket("localhost", target)) {
            client.setTcpNoDelay(true);
            node.setTcpNoDelay(true);
            var handshake = new SaslHandshakeRequestData().setMechanism("PLAIN");
            IntegrationTestUtils.sendAndReceive(new SaslHandshakeRequest.Builder(handshake).build(), node);
            var login = new SaslAuthenticateRequestData().setAuthBytes("\0client\0secret".getBytes());
            IntegrationTestUtils.sendAndReceive(new SaslAuthenticateRequest.Builder(login).build(), node);
            spawn(() -> {
                try (client) {
                    return node.getInputStream().transferTo(client.getOutputStream());
                }
            });
            return client.getInputStream().transferTo(node.getOutputStream());
        }
    }

    /** The thread ends silently when its socket is closed. */
    private static void spawn(Callable<?> work) {
        new Thread(new FutureTask<>(work)).start();
    }

    @Override
    public void close() throws IOException {
        server.close();
    }
}
