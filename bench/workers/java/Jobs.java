import java.util.stream.IntStream;
import nixie.Job;
import nixie.NixieClient;
import nixie.Worker;

/** The Java worker of bench/library_workers.py. Its arguments and marks are those of bench/python_worker.py. */
public final class Jobs {
    public static void main(String[] args) {
        NixieClient client = NixieClient.builder().server(args[0]).build();
        String queue = "jobs-" + ProcessHandle.current().pid();
        int jobs = Integer.parseInt(args[2]);
        for (int first = 0; first < jobs; first += 1000) {
            client.enqueueBatch(queue, IntStream.range(first, Math.min(first + 1000, jobs)).mapToObj(Job::of).toList());
        }
        Worker.builder(client, queue, message -> {
            int number = message.json(Integer.class);
            if (number == jobs / 5 || number == jobs - 1) {
                long cpuNanos = ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
                System.out.println("mark " + System.nanoTime() / 1e9 + " " + cpuNanos / 1e9);
            }
        }).concurrency(Integer.parseInt(args[1])).build().run();
    }
}
