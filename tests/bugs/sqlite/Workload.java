import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Random;

/**
 * Threads that each have a connection to one SQLite database, and write, read and maintain it.
 * With the argument "verify", the program is the final check.
 */
public final class Workload {
  private static final int SQLITE_BUSY = 5;
  private static final int SQLITE_LOCKED = 6;
  private static final int ROWS_KEPT = 32;
  private static final String[] CHECKPOINT_MODES = {"PASSIVE", "FULL", "RESTART", "TRUNCATE"};

  private enum Operation {
    WRITE(10),
    ROLLBACK(1),
    READ(3),
    CHECKPOINT(3),
    INTEGRITY_CHECK(0.3),
    VACUUM(0.1),
    RECONNECT(0.3);

    /** The typical weight, scaled by 1/4 to 4 in each process. */
    final double weight;

    Operation(double typical) {
      weight = typical * Math.pow(4, 2 * Math.random() - 1);
    }

    static Operation pick() {
      double total = 0;
      for (Operation operation : values()) {
        total += operation.weight;
      }
      double rest = Math.random() * total;
      for (Operation operation : values()) {
        rest -= operation.weight;
        if (rest < 0) {
          return operation;
        }
      }
      return WRITE;
    }
  }

  private final int writer;
  private final Random random = new Random();
  /** Holds the number of acknowledged commits. It is not synced, so it is a lower bound. */
  private final RandomAccessFile commits;
  private long acknowledged;
  private Connection connection;

  private Workload(int writer) throws IOException {
    this.writer = writer;
    commits = new RandomAccessFile("commits" + writer, "rw");
    acknowledged = commits.length() == Long.BYTES ? commits.readLong() : 0;
  }

  private static String setting(String name) {
    return java.util.Objects.requireNonNull(System.getenv(name), name);
  }

  /** Reports a failure as a record of the Antithesis SDKs, which would slow each start down. */
  private static void always(boolean condition, String property, String details)
      throws IOException {
    if (!condition) {
      String record =
          String.format(
              "{\"antithesis_assert\":{\"id\":\"%s\",\"assert_type\":\"always\",\"hit\":true,"
                  + "\"must_hit\":true,\"condition\":false,\"details\":{\"seen\":\"%s\"}}}%n",
              property, details.replaceAll("[\"\\\\\\p{Cntrl}]", " "));
      Path output = Path.of(setting("ANTITHESIS_OUTPUT_DIR"), "sdk.jsonl");
      Files.writeString(output, record, StandardOpenOption.CREATE, StandardOpenOption.APPEND);
    }
  }

  /** Runs a statement, and returns the first value of its result, if it has one. */
  private String execute(String sql) throws SQLException {
    try (Statement statement = connection.createStatement()) {
      if (!statement.execute(sql)) {
        return null;
      }
      try (ResultSet rows = statement.getResultSet()) {
        return rows.next() ? rows.getString(1) : null;
      }
    }
  }

  private void connect() throws SQLException {
    connection = DriverManager.getConnection("jdbc:sqlite:data.db");
    execute("PRAGMA synchronous = FULL");
    execute("PRAGMA journal_mode = " + setting("JOURNAL_MODE"));
    execute("PRAGMA wal_autocheckpoint = " + setting("AUTOCHECKPOINT"));
    execute("PRAGMA cache_size = " + setting("CACHE_PAGES"));
    execute("PRAGMA mmap_size = " + setting("MMAP_BYTES"));
  }

  /** Checks this writer's rows, which are numbered without gaps, and returns the last number. */
  private long read() throws SQLException, IOException {
    String[] result =
        execute(
                "SELECT ifnull(max(number), 0) || ' ' || count(*) FROM rows WHERE writer = "
                    + writer)
            .split(" ");
    long last = Long.parseLong(result[0]);
    long count = Long.parseLong(result[1]);
    String details = count + " rows up to " + last + ", after " + acknowledged + " commits";
    always(last >= acknowledged, "committed transactions persist", details);
    always(count == Math.min(last, ROWS_KEPT), "transactions are atomic", details);
    return last;
  }

  private void write(boolean shouldCommit) throws SQLException, IOException {
    execute("BEGIN IMMEDIATE");
    long number = read() + 1;
    int bytes = (int) Math.pow(Integer.parseInt(setting("ROW_BYTES")), random.nextDouble());
    execute("INSERT INTO rows VALUES (" + writer + ", " + number + ", randomblob(" + bytes + "))");
    execute("DELETE FROM rows WHERE writer = " + writer + " AND number = " + (number - ROWS_KEPT));
    execute(shouldCommit ? "COMMIT" : "ROLLBACK");
    if (shouldCommit) {
      acknowledged = number;
      commits.seek(0);
      commits.write(java.nio.ByteBuffer.allocate(Long.BYTES).putLong(number).array());
    }
  }

  private void checkIntegrity() throws SQLException, IOException {
    String result = execute("PRAGMA integrity_check");
    always("ok".equals(result), "the database is intact", String.valueOf(result));
  }

  private void perform(Operation operation) throws SQLException, IOException {
    switch (operation) {
      case WRITE -> write(true);
      case ROLLBACK -> write(false);
      case READ -> read();
      case CHECKPOINT -> {
        String mode = CHECKPOINT_MODES[random.nextInt(CHECKPOINT_MODES.length)];
        execute("PRAGMA wal_checkpoint(" + mode + ")");
      }
      case INTEGRITY_CHECK -> checkIntegrity();
      case VACUUM -> execute("VACUUM");
      case RECONNECT -> disconnect();
    }
  }

  /** Closes the connection, which rolls back its transaction. */
  private void disconnect() throws SQLException {
    if (connection != null) {
      connection.close();
      connection = null;
    }
  }

  /** Runs an operation, and returns false if the database was locked or failed. */
  private boolean attempt(Operation operation) throws SQLException, IOException {
    try {
      if (connection == null) {
        connect();
      }
      perform(operation);
      return true;
    } catch (SQLException error) {
      int code = error.getErrorCode() & 0xff;
      boolean isBusy = code == SQLITE_BUSY || code == SQLITE_LOCKED;
      always(isBusy, "the database is intact", error.getMessage());
      disconnect();
      return false;
    }
  }

  private void run(double meanPauseMillis) {
    try {
      // The final check creates this file.
      while (!Files.exists(Path.of("stop"))) {
        attempt(Operation.pick());
        Thread.sleep(Math.round(-Math.log(1 - random.nextDouble()) * meanPauseMillis));
      }
    } catch (SQLException | IOException | InterruptedException error) {
      throw new IllegalStateException(error);
    }
  }

  private void verify() throws SQLException, IOException {
    for (Operation operation : new Operation[] {Operation.READ, Operation.INTEGRITY_CHECK}) {
      always(attempt(operation), "the database is available", operation.name());
    }
  }

  public static void main(String[] arguments) throws Exception {
    int connections = Integer.parseInt(setting("CONNECTIONS"));
    if (arguments.length > 0 && arguments[0].equals("verify")) {
      Files.write(Path.of("stop"), new byte[0]);
      Thread.sleep(10_000);
      for (int writer = 0; writer < connections; writer++) {
        new Workload(writer).verify();
      }
      return;
    }
    Workload first = new Workload(0);
    first.connect();
    first.execute(
        "CREATE TABLE IF NOT EXISTS rows (writer, number, payload, PRIMARY KEY (writer, number))");
    first.disconnect();
    double pause = connections * Double.parseDouble(setting("PACE_MS"));
    for (int writer = 0; writer < connections; writer++) {
      Workload workload = new Workload(writer);
      new Thread(() -> workload.run(pause)).start();
    }
    System.out.println("workload started");
    Thread.currentThread().join();
  }
}
