package nixie;

/**
 * The result of {@link NixieClient#lookUp}.
 *
 * @param outcome that of the newest message with the uid that the server stores
 * @param outboxBehind true if the server could not read an outbox to its end, so that a newer message with the uid may wait there
 */
public record Lookup(MessageOutcome outcome, boolean outboxBehind) {}
