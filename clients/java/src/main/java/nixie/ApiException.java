package nixie;

/** The server refused a request. */
public class ApiException extends NixieException {
    private static final long serialVersionUID = 1;

    final boolean isFromNixie;
    final String title;
    final String detail;
    private final int status;

    ApiException(int status, String title, String detail, boolean isFromNixie) {
        super(status + " " + title + (detail.isEmpty() ? "" : ": " + detail), null);
        this.status = status;
        this.title = title;
        this.detail = detail;
        this.isFromNixie = isFromNixie;
    }

    /** Returns true if a cluster lacks a feature until its last node has been upgraded. */
    boolean isFromOldNode() {
        return status == 409 && title.equals("upgrade incomplete");
    }

    /** Returns the HTTP status. */
    public int status() {
        return status;
    }
}
