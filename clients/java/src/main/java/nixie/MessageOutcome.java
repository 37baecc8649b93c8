package nixie;

/**
 * The result of {@link NixieClient#outcome}. A text that the message lacks is null.
 *
 * @param id the message's ID
 * @param state pending, processing, succeeded, dead or discarded. A message stays dead in a dead-letter queue until it is redriven.
 * @param result what a {@link ResultHandler} returned, as text or JSON
 * @param resultOmitted why a result is missing: too_large, disk_full, lost or masked
 * @param error the newest failure, also if a later attempt has succeeded
 * @param errorClass the class of that failure
 * @param errorDetail usually its stack trace
 */
public record MessageOutcome(long id, String state, String result, String resultOmitted, String error, String errorClass,
        String errorDetail) {
    /** Returns true if the message has succeeded, died or been discarded. */
    public boolean done() {
        return !state.equals("pending") && !state.equals("processing");
    }
}
