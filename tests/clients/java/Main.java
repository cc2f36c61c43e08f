import module java.base;
import module java.sql;

/** Uses MyNode through PostgreSQL's JDBC driver, as any program would. Fails if something is not as with PostgreSQL. */
public final class Main {
    private static final String INSERT = "INSERT INTO java_book (id, title) VALUES (?, ?)";

    public static void main(String[] arguments) throws SQLException {
        String url = System.getenv("MYNODE_URL").replaceFirst("^postgresql://(.*)@(.*)", "jdbc:postgresql://$2/mynode?user=$1");
        try (Connection database = DriverManager.getConnection(url)) {
            run(database, """
                    CREATE TABLE java_book (
                        id INTEGER PRIMARY KEY, title TEXT NOT NULL, price NUMERIC(9, 2), pages SMALLINT,
                        printed TIMESTAMPTZ, cover BYTEA, tags TEXT[], isbn UUID, in_stock BOOLEAN)""");
            try {
                values(database);
                transactions(database);
                failure(database);
                batch(database);
                metadata(database);
                updatableRows(database);
                calls(database);
            } finally {
                run(database, "DROP TABLE java_book");
            }
        }
    }

    private static void values(Connection database) throws SQLException {
        OffsetDateTime printed = OffsetDateTime.parse("1965-08-01T12:30:00.123456Z");
        UUID isbn = new UUID(1, 2);
        try (PreparedStatement insert = database.prepareStatement("INSERT INTO java_book VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)")) {
            insert.setInt(1, 1);
            insert.setString(2, "Dune");
            insert.setBigDecimal(3, new BigDecimal("9.50"));
            insert.setNull(4, Types.SMALLINT);
            insert.setObject(5, printed);
            insert.setBytes(6, new byte[] {0, -1});
            insert.setArray(7, database.createArrayOf("text", new String[] {"sand", "a \"quoted\", one"}));
            insert.setObject(8, isbn);
            insert.setBoolean(9, true);
            equal("rows", insert.executeUpdate(), 1);
        }
        // From its fifth use on, the driver prepares the statement on the server, and results are binary.
        try (PreparedStatement query = database.prepareStatement("SELECT * FROM java_book WHERE id = ? AND printed <= ?")) {
            for (int use = 0; use < 8; use++) {
                query.setInt(1, 1);
                query.setObject(2, printed);
                ResultSet rows = query.executeQuery();
                equal("a row", rows.next(), true);
                equal("title", rows.getString("title"), "Dune");
                equal("price", rows.getBigDecimal("price"), new BigDecimal("9.50"));
                equal("pages", rows.getObject("pages"), null);
                equal("printed", rows.getObject("printed", OffsetDateTime.class).toInstant(), printed.toInstant());
                equal("cover", Arrays.toString(rows.getBytes("cover")), "[0, -1]");
                equal("tags", List.of((Object[]) rows.getArray("tags").getArray()), List.of("sand", "a \"quoted\", one"));
                equal("isbn", rows.getObject("isbn"), isbn);
                equal("in_stock", rows.getBoolean("in_stock"), true);
            }
        }
    }

    private static void transactions(Connection database) throws SQLException {
        database.setAutoCommit(false);
        run(database, "INSERT INTO java_book (id, title) VALUES (2, 'x')");
        database.commit();
        run(database, "INSERT INTO java_book (id, title) VALUES (3, 'x')");
        database.rollback();
        database.setAutoCommit(true);
        equal("rows after a commit and a rollback", count(database), 2L);
    }

    private static void failure(Connection database) throws SQLException {
        try {
            run(database, "INSERT INTO java_book (id, title) VALUES (1, 'again')");
        } catch (SQLException error) {
            equal("SQLSTATE", error.getSQLState(), "23505");
            return;
        }
        throw new AssertionError("a duplicate key was accepted");
    }

    private static void batch(Connection database) throws SQLException {
        try (PreparedStatement insert = database.prepareStatement(INSERT)) {
            for (int id = 10; id < 110; id++) {
                insert.setInt(1, id);
                insert.setString(2, "book " + id);
                insert.addBatch();
            }
            equal("rows of the batch", Arrays.stream(insert.executeBatch()).sum(), 100);
        }
        database.setAutoCommit(false);
        try (PreparedStatement query = database.prepareStatement("SELECT id FROM java_book ORDER BY id")) {
            query.setFetchSize(7);
            ResultSet rows = query.executeQuery();
            int fetched = 0;
            while (rows.next()) {
                fetched++;
            }
            equal("rows fetched in portions", fetched, 102);
        }
        database.commit();
        database.setAutoCommit(true);
    }

    private static void metadata(Connection database) throws SQLException {
        ResultSet tables = database.getMetaData().getTables(null, "public", "java%", new String[] {"TABLE"});
        equal("a table", tables.next(), true);
        equal("its name", tables.getString("TABLE_NAME"), "java_book");
        ResultSet indexes = database.getMetaData().getIndexInfo(null, "public", "java_book", true, true);
        equal("an index", indexes.next(), true);
        equal("its column", indexes.getString("COLUMN_NAME"), "id");
        ResultSet columns = database.getMetaData().getColumns(null, "public", "java_book", "price");
        equal("a column", columns.next(), true);
        equal("its position", columns.getInt("ORDINAL_POSITION"), 3);
        equal("its scale", columns.getInt("DECIMAL_DIGITS"), 2);
        ResultSet keys = database.getMetaData().getPrimaryKeys(null, "public", "java_book");
        equal("a primary key", keys.next(), true);
        equal("its column", keys.getString("COLUMN_NAME"), "id");
        equal("a second column", keys.next(), false);
        equal("a row identifier", database.getMetaData().getBestRowIdentifier(null, "public", "java_book", 0, true).next(), true);
        equal("a foreign key", database.getMetaData().getImportedKeys(null, "public", "java_book").next(), false);
        equal("a type", database.getMetaData().getTypeInfo().next(), true);
    }

    private static void updatableRows(Connection database) throws SQLException {
        try (var query = database.createStatement(ResultSet.TYPE_SCROLL_INSENSITIVE, ResultSet.CONCUR_UPDATABLE)) {
            ResultSet rows = query.executeQuery("SELECT id, title FROM java_book WHERE id = 1");
            equal("the table of a column", rows.getMetaData().getTableName(2), "java_book");
            equal("whether it can be NULL", rows.getMetaData().isNullable(2), ResultSetMetaData.columnNoNulls);
            rows.next();
            rows.updateString("title", "Emma");
            rows.updateRow();
            rows.refreshRow();
            equal("the changed title", rows.getString("title"), "Emma");
        }
    }

    private static void calls(Connection database) throws SQLException {
        database.setAutoCommit(false);
        run(database, "CREATE FUNCTION opened(n int, OUT c refcursor) LANGUAGE plpgsql AS 'BEGIN OPEN c FOR SELECT n; END'");
        try (var call = database.prepareCall("{? = call opened(?)}")) {
            call.registerOutParameter(1, Types.REF_CURSOR);
            call.setInt(2, 7);
            call.execute();
            ResultSet rows = (ResultSet) call.getObject(1);
            rows.next();
            equal("the row of the cursor", rows.getInt(1), 7);
        }
        database.rollback();
        database.setAutoCommit(true);
    }

    private static long count(Connection database) throws SQLException {
        try (ResultSet rows = database.createStatement().executeQuery("SELECT count(*) FROM java_book")) {
            rows.next();
            return rows.getLong(1);
        }
    }

    private static void run(Connection database, String sql) throws SQLException {
        try (var statement = database.createStatement()) {
            statement.execute(sql);
        }
    }

    private static void equal(String what, Object found, Object wanted) {
        if (!Objects.equals(found, wanted)) {
            throw new AssertionError(what + ": " + found + ", not " + wanted);
        }
    }
}
