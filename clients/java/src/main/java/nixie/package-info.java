/**
 * A producer ({@link nixie.NixieClient}), a {@link nixie.Worker} and an error {@link nixie.Reporter} for the Nixie message queue.
 *
 * <p>A wrong argument causes an {@link IllegalArgumentException} or a {@link NullPointerException} that names it. The library logs to the
 * {@link System.Logger} {@code nixie}.
 */
package nixie;
