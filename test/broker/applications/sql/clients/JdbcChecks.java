// Checks PostgreSQL's JDBC driver against the server in libpq's environment variables. The argument is a query that
// never ends.

import java.math.BigDecimal;
import java.sql.*;
import java.time.*;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Properties;
import java.util.UUID;
import java.util.concurrent.*;
import org.postgresql.PGConnection;
import org.postgresql.PGStatement;
import org.postgresql.util.PGInterval;

public class JdbcChecks {
  interface Action {
    void run() throws Exception;
  }

  static Connection db;

  public static void main(String[] args) throws Exception {
    db = connect();
    check("wrong token", () -> fails("28P01", () -> connect("wrong")));
    check("session", JdbcChecks::session);
    check("types", JdbcChecks::types);
    check("prepared statements", JdbcChecks::preparedStatements);
    check("batch", JdbcChecks::batch);
    check("conflict", JdbcChecks::conflict);
    check("failed transaction", JdbcChecks::failedTransaction);
    check("fetch size", JdbcChecks::fetchSize);
    check("cancel", () -> cancel(args[0]));
    check("browse", JdbcChecks::browse);
    db.close();
  }

  static void session() throws Exception {
    equal(db.isValid(0), true);
    db.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
    equal(db.getTransactionIsolation(), Connection.TRANSACTION_SERIALIZABLE);
    db.setSchema("public");
    equal(db.getSchema() + " " + db.getCatalog(), "public logloom");
    db.setClientInfo("ApplicationName", "checks");
    equal(db.getClientInfo("ApplicationName"), "checks");
  }

  static void types() throws Exception {
    Object[] values = {
      true, Integer.MIN_VALUE, Long.MAX_VALUE, 1.5f, 0.1, new BigDecimal("-12345678901234567890.0123456789"),
      "it's \\ \u00e9", new byte[] {0, -1, 92}, UUID.fromString("f81d4fae-7dec-11d0-a765-00a0c91e6bf6"),
      LocalDate.of(1999, 12, 31), LocalTime.of(23, 59, 58, 123456000), LocalDateTime.of(1969, 7, 20, 20, 17, 40, 1000),
      OffsetDateTime.parse("2026-01-02T03:04:05.678901Z"), Date.valueOf("2026-03-01"),
      Timestamp.valueOf("2026-03-01 01:02:03.456"), Timestamp.valueOf("2026-03-01 01:02:03.456"),
    };
    String[] types = {
      "bool", "int4", "int8", "float4", "float8", "numeric(30,10)", "text", "bytea", "uuid", "date", "time",
      "timestamp", "timestamptz", "date", "timestamp", "timestamptz",
    };
    var select = db.prepareStatement("select ?::" + String.join(", ?::", types) + ", ?::int, interval '1 day'");
    // From the second execution on, results are binary.
    select.unwrap(PGStatement.class).setPrepareThreshold(1);
    for (int round = 0; round < 3; round++) {
      for (int i = 0; i < values.length; i++) select.setObject(i + 1, values[i]);
      select.setNull(values.length + 1, Types.INTEGER);
      var row = select.executeQuery();
      row.next();
      for (int i = 0; i < values.length; i++) {
        Object value = values[i];
        equal(value instanceof byte[] ? row.getBytes(i + 1) : row.getObject(i + 1, value.getClass()), value);
        equal(row.getMetaData().getColumnTypeName(i + 1), types[i].replaceAll("\\(.*", ""));
      }
      equal(row.getObject(values.length + 1), null);
      equal(row.getObject(values.length + 2), new PGInterval("1 day"));
      equal(row.getMetaData().getPrecision(6) + "," + row.getMetaData().getScale(6), "30,10");
    }
  }

  static void preparedStatements() throws Exception {
    var select = db.prepareStatement("select _key, id from \"Shop.orders\" where id = ? and item = ?");
    equal(select.getParameterMetaData().getParameterCount(), 2);
    for (int id = 0; id < 7; id++) {
      select.setInt(1, id);
      select.setString(2, "tea");
      equal(rows(select.executeQuery(), "_key", "id"), List.of("k" + id + " " + id));
    }
  }

  static void batch() throws Exception {
    update(db, "create table jdbc_stock (sku text primary key, n int not null default 1, price numeric(10,2))");
    var insert = db.prepareStatement("insert into jdbc_stock values (?, ?, ?)");
    for (String sku : List.of("a", "b", "c")) {
      insert.setString(1, sku);
      insert.setInt(2, 1);
      insert.setBigDecimal(3, new BigDecimal("1.50"));
      insert.addBatch();
    }
    equal(insert.executeBatch(), new int[] {1, 1, 1});
    for (String sku : List.of("d", "a")) {
      insert.setString(1, sku);
      insert.addBatch();
    }
    fails("23505", insert::executeBatch);
    equal(query(db, "select count(*) || ' ' || sum(price) from jdbc_stock"), "3 4.50");
    var returning = db.prepareStatement("insert into jdbc_stock (sku) values ('e')", Statement.RETURN_GENERATED_KEYS);
    equal(returning.executeUpdate(), 1);
    equal(rows(returning.getGeneratedKeys(), "sku", "n"), List.of("e 1"));
  }

  static void conflict() throws Exception {
    try (var other = connect()) {
      other.setAutoCommit(false);
      other.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
      equal(query(other, "select n from jdbc_stock where sku = 'a'"), "1");
      equal(update(db, "update jdbc_stock set n = 10 where sku = 'a'"), 1);
      fails("40001", () -> {
        update(other, "update jdbc_stock set n = 2 where sku = 'a'");
        other.commit();
      });
      other.rollback();
      update(other, "update jdbc_stock set n = n + 1 where sku = 'a'");
      other.commit();
    }
    equal(query(db, "select n from jdbc_stock where sku = 'a'"), "11");
  }

  static void failedTransaction() throws Exception {
    try (var other = connect()) {
      other.setAutoCommit(false);
      update(other, "delete from jdbc_stock");
      fails("42P01", () -> query(other, "select * from missing"));
      fails("25P02", () -> query(other, "select 1"));
      other.rollback();
      other.setReadOnly(true);
      equal(query(other, "select count(*) from jdbc_stock"), "4");
      fails("25006", () -> update(other, "delete from jdbc_stock"));
    }
  }

  static void fetchSize() throws Exception {
    try (var other = connect()) {
      other.setAutoCommit(false);
      var statement = other.createStatement();
      statement.setFetchSize(100);
      var result = statement.executeQuery("select id from \"Shop.orders\" order by id");
      int count = 0;
      while (result.next()) {
        equal(result.getInt(1), count++);
        // Applications run other statements while they iterate.
        if (count == 150) equal(query(other, "select 1"), "1");
      }
      equal(count, 250);
      statement.setMaxRows(3);
      equal(rows(statement.executeQuery("select id from \"Shop.orders\""), "id").size(), 3);
      other.commit();
    }
  }

  static void cancel(String endlessQuery) throws Exception {
    var canceler = Executors.newSingleThreadScheduledExecutor();
    var connection = db.unwrap(PGConnection.class);
    canceler.scheduleWithFixedDelay(() -> {
      try {
        connection.cancelQuery();
      } catch (SQLException error) {
        error.printStackTrace();
      }
    }, 200, 200, TimeUnit.MILLISECONDS);
    try {
      fails("57014", () -> query(db, endlessQuery));
    } finally {
      canceler.shutdown();
      canceler.awaitTermination(1, TimeUnit.HOURS);
    }
    equal(query(db, "select 1"), "1");
  }

  static void browse() throws Exception {
    var meta = db.getMetaData();
    equal(rows(meta.getCatalogs(), "TABLE_CAT"), List.of("logloom"));
    equal(rows(meta.getSchemas(), "TABLE_SCHEM"), List.of("pg_catalog", "public"));
    equal(rows(meta.getTables(null, "public", "%o%", new String[] {"TABLE"}), "TABLE_NAME", "TABLE_TYPE")
        .containsAll(List.of("Shop.orders TABLE", "jdbc_stock TABLE")), true);
    equal(rows(meta.getTables(null, null, "jdbc\\_stock", null), "TABLE_NAME"), List.of("jdbc_stock"));
    String[] fields = {"COLUMN_NAME", "TYPE_NAME", "DECIMAL_DIGITS", "IS_NULLABLE", "COLUMN_DEF", "ORDINAL_POSITION"};
    equal(rows(meta.getColumns(null, "public", "jdbc_stock", "%"), fields),
        List.of("sku text 0 NO null 1", "n int4 0 NO 1 2", "price numeric 2 YES null 3"));
    equal(rows(meta.getColumns(null, null, "Shop.orders", "i%"), "COLUMN_NAME", "DATA_TYPE"),
        List.of("id " + Types.BIGINT, "item " + Types.VARCHAR));
    equal(rows(meta.getPrimaryKeys(null, "public", "jdbc_stock"), "COLUMN_NAME", "KEY_SEQ"), List.of("sku 1"));
    equal(rows(meta.getPrimaryKeys(null, null, "Shop.orders"), "COLUMN_NAME"), List.of());
    equal(rows(meta.getIndexInfo(null, "public", "jdbc_stock", false, false), "COLUMN_NAME"), List.of("sku"));
    equal(rows(meta.getImportedKeys(null, "public", "jdbc_stock"), "FK_NAME"), List.of());
    equal(meta.getDefaultTransactionIsolation(), Connection.TRANSACTION_SERIALIZABLE);
    equal(meta.getMaxTableNameLength(), 249);
  }

  static Connection connect() throws SQLException {
    return connect(System.getenv("PGPASSWORD"));
  }

  static Connection connect(String password) throws SQLException {
    var env = System.getenv();
    var properties = new Properties();
    properties.put("user", env.get("PGUSER"));
    properties.put("password", password);
    properties.put("sslmode", env.get("PGSSLMODE"));
    properties.put("sslrootcert", env.get("PGSSLROOTCERT"));
    properties.put("sslResponseTimeout", "600000");
    properties.put("cancelSignalTimeout", "600");
    var url = "jdbc:postgresql://" + env.get("PGHOST") + ":" + env.get("PGPORT") + "/" + env.get("PGDATABASE");
    return DriverManager.getConnection(url, properties);
  }

  static int update(Connection connection, String sql) throws SQLException {
    return connection.createStatement().executeUpdate(sql);
  }

  static String query(Connection connection, String sql) throws SQLException {
    var result = connection.createStatement().executeQuery(sql);
    result.next();
    return result.getString(1);
  }

  static List<String> rows(ResultSet result, String... columns) throws SQLException {
    var rows = new ArrayList<String>();
    while (result.next()) {
      var cells = new ArrayList<String>();
      for (String column : columns) cells.add(result.getString(column));
      rows.add(String.join(" ", cells));
    }
    return rows;
  }

  static void check(String name, Action action) {
    try {
      action.run();
      System.out.println("ok " + name);
    } catch (Exception | AssertionError error) {
      var frames = Arrays.stream(error.getStackTrace()).filter(frame -> frame.getClassName().equals("JdbcChecks"));
      System.out.println("FAILED " + name + ": " + error + " " + Arrays.toString(frames.limit(2).toArray()));
    }
  }

  static void equal(Object actual, Object expected) {
    if (!Objects.deepEquals(actual, expected)) throw new AssertionError(actual + " is not " + expected);
  }

  static void fails(String sqlState, Action action) throws Exception {
    try {
      action.run();
    } catch (SQLException error) {
      if (sqlState.equals(error.getSQLState())) return;
      throw error;
    }
    throw new AssertionError("no error " + sqlState);
  }
}
