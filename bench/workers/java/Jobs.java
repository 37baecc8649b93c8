import nixie.NixieClient;
import nixie.Worker;

/** The Java worker of bench/library_workers.py. */
public final class Jobs {
    public static void main(String[] args) {
        Worker.builder(NixieClient.builder().server(args[0]).build(), args[1], message -> {
            if (message.json(Integer.class) == 0) {
                System.out.println();
            }
        }).concurrency(Integer.parseInt(args[2])).build().run();
    }
}
