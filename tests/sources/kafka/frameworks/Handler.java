import java.nio.file.Files;
import java.nio.file.Path;
import java.util.StringJoiner;
import java.util.function.Function;

/** The application code of all three programs. It fails on the value "bad" until the file "fixed" exists. */
final class Handler {
    static <H> void handle(Object key, Object value, Iterable<H> headers, Function<H, String> name) {
        if (value.equals("bad") && !Files.exists(Path.of("fixed"))) {
            throw new IllegalStateException("cannot handle " + key);
        }
        var names = new StringJoiner(",");
        headers.forEach(header -> names.add(name.apply(header)));
        System.out.println(key + " " + value + " " + names);
    }
}
