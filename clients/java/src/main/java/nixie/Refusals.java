package nixie;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.Map;

/** Tells a proxy that refuses one request body from an outage. The rule is in src/engine/delivery/README.md, under "Refused outcomes". */
final class Refusals {
    static final int CHECK_ROUNDS = 3;
    private static final String REFUSED_TEXT = "a proxy refused the text of this error";

    private Refusals() {}

    static boolean isProxyRefusal(UnavailableException error) {
        return error.getCause() instanceof ApiException cause && cause.status() / 100 == 4 && cause.status() != 408 && cause.status() != 429;
    }

    static boolean answersEmptyRequests(Transport transport, String settlePath, int count, Duration timeout) throws InterruptedException {
        for (int i = 0; i < count; i++) {
            if (!answersEmptyRequest(transport, settlePath, timeout)) {
                return false;
            }
        }
        return true;
    }

    private static boolean answersEmptyRequest(Transport transport, String settlePath, Duration timeout) throws InterruptedException {
        ObjectNode request = Json.object().set("items", Json.API.createArrayNode());
        for (int i = 0; i < transport.nodes.size(); i++) {
            try {
                transport.attempt("POST", settlePath, Map.of(), request, "results", timeout);
                return true;
            } catch (ApiException e) {
                return e.isFromNixie;
            } catch (UnavailableException e) {
                // The next node is now current.
            }
        }
        return false;
    }

    static boolean canShorten(ObjectNode action) {
        return action.has("error_class");
    }

    /** Removes the texts of a failure, or else its class. */
    static void shorten(ObjectNode action) {
        action.put("error", REFUSED_TEXT).remove(action.has("detail") ? "detail" : "error_class");
    }
}
