import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.security.auth.callback.Callback;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerExtensionsValidatorCallback;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallback;

/** A broker's OAUTHBEARER validator that records each login. Files in its folder control it: see kafka_oauth.py. */
public final class TokenRecorder implements AuthenticateCallbackHandler {
    private record Token(String value, long lifetimeMs, Set<String> scope, String principalName, Long startTimeMs)
            implements OAuthBearerToken {}

    private final Path folder = Path.of(System.getProperty("recorder.folder"));

    @Override
    public void configure(Map<String, ?> settings, String mechanism, List<AppConfigurationEntry> entries) {}

    @Override
    public void handle(Callback[] callbacks) throws IOException {
        for (Callback callback : callbacks) {
            if (callback instanceof OAuthBearerValidatorCallback login) {
                long expiry = System.currentTimeMillis() + (Files.exists(folder.resolve("brief")) ? 2_000 : 3_600_000);
                String principal = Files.exists(folder.resolve("rename")) ? "session-" + expiry : "nixie";
                if (Files.exists(folder.resolve("refuse"))) {
                    login.error("invalid_token_" + login.tokenValue(), null, null);
                } else {
                    login.token(new Token(login.tokenValue(), expiry, Set.of(), principal, null));
                }
            } else if (callback instanceof OAuthBearerExtensionsValidatorCallback login) {
                StringBuilder line = new StringBuilder(login.token().value());
                login.inputExtensions().map().forEach((name, value) -> line.append(' ').append(name).append('=').append(value));
                Files.writeString(folder.resolve("logins"), line + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
            }
        }
    }

    @Override
    public void close() {}
}
