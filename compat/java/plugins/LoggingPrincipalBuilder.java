import org.apache.kafka.common.security.auth.AuthenticationContext;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder;

/** Builds the default principals, and prints a line whenever a broker uses it. */
public class LoggingPrincipalBuilder extends DefaultKafkaPrincipalBuilder {
    public LoggingPrincipalBuilder() {
        super(null, null);
    }

    @Override
    public KafkaPrincipal build(AuthenticationContext context) {
        System.out.println("custom principal on " + context.listenerName());
        return super.build(context);
    }
}
