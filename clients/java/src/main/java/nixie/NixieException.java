package nixie;

/** A request to Nixie failed. */
public class NixieException extends RuntimeException {
    private static final long serialVersionUID = 1;

    NixieException(String message, Throwable cause) {
        super(message, cause);
    }
}
