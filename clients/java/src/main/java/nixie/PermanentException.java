package nixie;

/** Thrown by a handler, this exception or a subclass dead-letters the message without further attempts. */
public class PermanentException extends RuntimeException {
    private static final long serialVersionUID = 1;

    public PermanentException(String message) {
        super(message);
    }

    public PermanentException(String message, Throwable cause) {
        super(message, cause);
    }

    public PermanentException(Throwable cause) {
        super(cause);
    }
}
