package nixie;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.regex.Pattern;

/** Converts exceptions and stacks to the error fields of the HTTP API. */
final class Failures {
    private static final int MAX_ERROR_CHARS = 4096;
    // The server shortens a trace to 32 KiB and keeps the frames that matter. These limits only bound the request.
    private static final int MAX_LINE_CHARS = 8 * 1024;
    private static final int MAX_DETAIL_CHARS = 128 * 1024;
    /** The server would take these frames for the application's. */
    private static final Pattern LIBRARY_FRAME = Pattern.compile("\t+at (\\S*/)?nixie\\.[A-Z]");

    private Failures() {}

    /** Removes the wrappers that a future adds. Any other wrapper is the application's decision, and stays. */
    static Throwable unwrap(Throwable error) {
        boolean isWrapper = error.getClass() == CompletionException.class || error.getClass() == ExecutionException.class;
        return isWrapper && error.getCause() != null ? unwrap(error.getCause()) : error;
    }

    /** Succeeds even if the exception cannot be printed. A plain PermanentException only marks its cause, which describes it better. */
    static ObjectNode describe(Throwable error) {
        Throwable thrown = unwrap(error);
        Throwable subject = thrown.getClass() == PermanentException.class && thrown.getCause() != null ? thrown.getCause() : thrown;
        String name = subject.getClass().getName();
        try {
            StringWriter trace = new StringWriter();
            error.printStackTrace(new PrintWriter(trace));
            String message = subject.getMessage();
            return fields(name, message == null || message.isEmpty() ? name : message, trace.toString());
        } catch (RuntimeException | Error e) {
            return fields(name, name, "");
        }
    }

    /** Formats the stack of a running handler as a trace, so that the server can name the function. */
    static ObjectNode describe(String errorClass, String error, StackTraceElement[] stack) {
        StringBuilder trace = new StringBuilder(errorClass + ": " + error + "\n");
        for (StackTraceElement frame : stack) {
            trace.append("\tat ").append(frame).append('\n');
        }
        return fields(errorClass, error, trace.toString());
    }

    private static ObjectNode fields(String errorClass, String error, String trace) {
        StringBuilder detail = new StringBuilder();
        trace.lines().filter(line -> !LIBRARY_FRAME.matcher(line).lookingAt())
                .forEach(line -> detail.append(line, 0, Math.min(line.length(), MAX_LINE_CHARS)).append('\n'));
        if (detail.length() > MAX_DETAIL_CHARS) {
            detail.replace(MAX_DETAIL_CHARS / 2, detail.length() - MAX_DETAIL_CHARS / 2, " ... ");
        }
        return Json.object().put("error_class", errorClass).put("error", error.substring(0, Math.min(error.length(), MAX_ERROR_CHARS)))
                .put("detail", detail.toString());
    }
}
