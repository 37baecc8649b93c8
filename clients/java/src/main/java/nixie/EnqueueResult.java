package nixie;

/**
 * Identifies a stored message.
 *
 * @param id the message's ID
 * @param duplicate true if nothing was stored, and the ID is that of an earlier message with the same idempotency key
 */
public record EnqueueResult(long id, boolean duplicate) {}
