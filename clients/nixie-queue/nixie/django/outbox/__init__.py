"""The application that creates the table for the option `outbox`. It is separate, so that other sites get no migration."""
