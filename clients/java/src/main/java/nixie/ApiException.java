package nixie;

/** The server refused a request. */
public final class ApiException extends NixieException {
    private static final long serialVersionUID = 1;

    final boolean isFromNixie;
    private final int status;

    ApiException(int status, String title, String detail, boolean isFromNixie) {
        super(status + " " + title + (detail.isEmpty() ? "" : ": " + detail), null);
        this.status = status;
        this.isFromNixie = isFromNixie;
    }

    /** Returns the HTTP status. */
    public int status() {
        return status;
    }
}
