package nixie;

/** No node was reachable and able to serve the request, or the caller was interrupted. The request may have taken effect. */
public final class UnavailableException extends NixieException {
    private static final long serialVersionUID = 1;

    final long retryAfterSeconds;

    UnavailableException(String message, Throwable cause, long retryAfterSeconds) {
        super(message, cause);
        this.retryAfterSeconds = retryAfterSeconds;
    }
}
