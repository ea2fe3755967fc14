import module java.sql;

/** Prints what pgJDBC gets from the server at a URL. */
void main(String[] arguments) throws SQLException {
    try (Connection connection = DriverManager.getConnection(arguments[0])) {
        DatabaseMetaData metadata = connection.getMetaData();
        print(metadata.getCatalogs(), "TABLE_CAT", row -> row.equals("ottla"));
        print(metadata.getSchemas(null, "public"), "TABLE_SCHEM");
        print(metadata.getTables(null, "public", "%", null), "TABLE_SCHEM TABLE_NAME TABLE_TYPE REMARKS");
        for (String table : List.of("items", "events", "totals")) {
            print(metadata.getColumns(null, "public", table, "%"),
                "COLUMN_NAME DATA_TYPE TYPE_NAME COLUMN_SIZE DECIMAL_DIGITS IS_NULLABLE ORDINAL_POSITION COLUMN_DEF");
            print(metadata.getPrimaryKeys(null, "public", table), "COLUMN_NAME KEY_SEQ PK_NAME");
            print(metadata.getImportedKeys(null, "public", table), "FK_NAME");
        }
        IO.println(connection.isValid(10) + " " + connection.getSchema() + " " + connection.getTransactionIsolation());

        // After five executions, the driver uses a named statement and binary values.
        String sql = "SELECT * FROM items WHERE id <= ? AND (price < ? OR name = ? OR made > ? OR day = ?) ORDER BY id";
        try (PreparedStatement statement = connection.prepareStatement(sql)) {
            for (int id = 0; id < 8; id++) {
                statement.setInt(1, id);
                statement.setBigDecimal(2, new BigDecimal("0.001"));
                statement.setString(3, "it's");
                statement.setTimestamp(4, java.sql.Timestamp.valueOf("2026-03-14 09:26:53.589792"));
                statement.setDate(5, java.sql.Date.valueOf("2000-01-01"));
                print(statement.executeQuery(), "id name price stock weight active day opens made tags");
            }
        }

        // The driver remembers the type of a named statement's column, and must not decode another one with it.
        try (Statement statement = connection.createStatement();
            PreparedStatement query = connection.prepareStatement("SELECT n FROM changing WHERE ? > TIME '01:00'")) {
            query.setTime(1, Time.valueOf("09:26:53"));
            for (String value : List.of("7::BIGINT", "7.5::FLOAT8")) {
                statement.execute("CREATE VIEW changing AS SELECT " + value + " AS n");
                for (int round = 0; round < 8; round++) {
                    print(query.executeQuery(), "n");
                }
                statement.execute("DROP VIEW changing");
            }
        }

        connection.setAutoCommit(false);
        connection.setReadOnly(true);
        try (Statement statement = connection.createStatement()) {
            statement.setFetchSize(700);
            print(statement.executeQuery("SELECT seq FROM events ORDER BY seq"), "seq", row -> row.endsWith("99"));
            statement.executeQuery("SELECT 1 / (id - 2) FROM items");
        } catch (SQLException error) {
            IO.println(error.getSQLState());
            connection.rollback();
        }
    }
}

void print(ResultSet rows, String columns) throws SQLException {
    print(rows, columns, _ -> true);
}

void print(ResultSet rows, String columns, Predicate<String> isShown) throws SQLException {
    while (rows.next()) {
        StringJoiner row = new StringJoiner("|");
        for (String column : columns.split(" ")) {
            row.add(String.valueOf(rows.getObject(column)));
        }
        if (isShown.test(row.toString())) {
            IO.println(row);
        }
    }
}
