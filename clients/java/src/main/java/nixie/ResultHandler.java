package nixie;

/** A {@link Handler} whose success stores a result for {@link NixieClient#outcome}. See {@link Worker#builderWithResults}. */
@FunctionalInterface
public interface ResultHandler {
    /**
     * Has the outcomes of {@link Handler#handle}. If it returns a {@code Future} or a {@code CompletionStage}, the worker waits for that.
     *
     * @return the result, or null for none. It is encoded like the payload of a {@link Job}, and must be UTF-8 of at most 64 KiB.
     */
    Object handle(Message message) throws Exception;
}
