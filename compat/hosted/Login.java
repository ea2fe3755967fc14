import java.io.FileReader;
import java.util.Properties;
import java.util.Scanner;
import org.apache.kafka.clients.admin.Admin;

/** Lists topics with each properties file whose path is a line of standard input, and prints the outcome. */
public class Login {
    public static void main(String[] args) throws Exception {
        for (var paths = new Scanner(System.in); paths.hasNextLine(); ) {
            var properties = new Properties();
            try (var file = new FileReader(paths.nextLine())) {
                properties.load(file);
            }
            try (var admin = Admin.create(properties)) {
                System.out.println(admin.listTopics().names().get());
            } catch (Exception error) {
                error.printStackTrace();
                System.out.println("failed");
            }
        }
    }
}
