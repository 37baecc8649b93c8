package nixie;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.InetAddress;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.UUID;

/** The name and version under which a worker appears in the attempt history. The version can be null. */
record Identity(String name, String version) {
    /** Tells the server which deliveries a crash of this process loses together. Copies of the library in other class loaders share it. */
    static final String PROCESS_ID = (String) System.getProperties().computeIfAbsent("nixie.process", key -> randomId());

    private static final int MAX_BYTES = 128;

    static Identity of(String name, String version) {
        String chosen = Arguments.orVariable(name, "NIXIE_WORKER", null);
        return new Identity(
                shorten(chosen != null ? chosen : hostName() + ":" + ProcessHandle.current().pid()),
                shorten(Arguments.orVariable(version, "NIXIE_WORKER_VERSION", null)));
    }

    static String randomId() {
        return UUID.randomUUID().toString().replace("-", "");
    }

    private static String shorten(String text) {
        if (text == null) {
            return null;
        }
        CharBuffer characters = CharBuffer.wrap(text);
        UTF_8.newEncoder().encode(characters, ByteBuffer.allocate(MAX_BYTES), true);
        return characters.flip().toString();
    }

    /** InetAddress is the second choice, because it fails unless the name resolves. */
    private static String hostName() {
        try {
            Path linux = Path.of("/proc/sys/kernel/hostname");
            return Files.exists(linux) ? Files.readAllLines(linux).get(0) : InetAddress.getLocalHost().getHostName();
        } catch (IOException e) {
            return "localhost";
        }
    }
}
