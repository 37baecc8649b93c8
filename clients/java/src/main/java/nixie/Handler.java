package nixie;

/** Processes the messages of a {@link Worker}. */
@FunctionalInterface
public interface Handler {
    /**
     * The message succeeds if this method returns, and the attempt fails if it throws. See {@link PermanentException} and
     * {@link PostponeException} for the other outcomes.
     *
     * <p>The thread is interrupted when the lease is lost, or the time limit or the shutdown's grace period ends. Another worker may then
     * get the message, and it does not succeed even if the handler returns.
     */
    void handle(Message message) throws Exception;
}
