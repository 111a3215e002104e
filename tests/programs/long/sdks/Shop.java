// Reports each kind of record with the Java SDK. It charges twice if CHARGES is 2.

import com.antithesis.sdk.Assert;
import com.antithesis.sdk.Lifecycle;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;

public class Shop {
    public static void main(String[] arguments) throws InterruptedException {
        int charges = Integer.parseInt(System.getenv("CHARGES"));
        ObjectNode details = new ObjectMapper().createObjectNode().put("charges", charges);
        Lifecycle.setupComplete(null);
        Lifecycle.sendEvent("order", details);
        Assert.sometimes(charges > 0, "charged a customer", null);
        // The SDK needs several writes for each of these records, and the threads interleave.
        ObjectNode receipt = details.deepCopy().put("text", "x".repeat(100_000));
        for (int index = 0; index < 4; index++) {
            String name = "printed receipt " + index;
            new Thread(() -> Assert.reachable(name, receipt)).start();
        }
        Thread.sleep(1000);
        Assert.alwaysLessThan(charges, 10, "charges are bounded", details);
        Assert.always(charges < 2, "charged at most once", details);
        if (charges < 0) {
            Assert.unreachable("negative charges", details);
        }
        Thread.sleep(3_600_000);
    }
}
