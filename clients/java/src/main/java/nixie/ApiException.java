package nixie;

/** The server refused a request. */
public final class ApiException extends NixieException {
    private static final long serialVersionUID = 1;

    private final int status;

    ApiException(int status, String title, String detail) {
        super(status + " " + title + (detail.isEmpty() ? "" : ": " + detail), null);
        this.status = status;
    }

    /** Returns the HTTP status. */
    public int status() {
        return status;
    }
}
