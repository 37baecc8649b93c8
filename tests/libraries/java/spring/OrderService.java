package shop;

import java.io.File;
import org.springframework.stereotype.Service;

/** The bean that the Spring Boot recipe of docs/workers/java.md calls. An order takes until the file of that name exists. */
@Service
public class OrderService implements AutoCloseable {
    void place(String order) throws InterruptedException {
        System.out.println("order started");
        while (!new File(order).exists()) {
            Thread.sleep(20);
        }
        System.out.println("order placed");
    }

    @Override
    public void close() {
        System.out.println("service closed");
    }
}
