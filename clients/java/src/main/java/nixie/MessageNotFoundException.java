package nixie;

/** The queue has no message with the uid, for example after its retention, or does not exist. */
public final class MessageNotFoundException extends ApiException {
    private static final long serialVersionUID = 1;

    MessageNotFoundException(String title, String detail) {
        super(404, title, detail, true);
    }
}
