// Reads pairs of lines with a reader's and a writer's schema. For each pair, prints a JSON array: the two schemas as
// Apache Avro writes them (null if invalid), and whether the reader can read the writer's data (null if unknown).

import com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

void main() throws Exception {
  var json = new ObjectMapper();
  var lines = new String(System.in.readAllBytes(), StandardCharsets.UTF_8).lines().toList();
  for (int i = 0; i < lines.size(); i += 2) {
    Schema reader = parse(lines.get(i)), writer = parse(lines.get(i + 1));
    Boolean isCompatible = reader == null || writer == null ? null : canRead(reader, writer);
    IO.println(json.writeValueAsString(
        Arrays.asList(Objects.toString(reader, null), Objects.toString(writer, null), isCompatible)));
  }
}

Boolean canRead(Schema reader, Schema writer) {
  try {
    return SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType()
        == SchemaCompatibility.SchemaCompatibilityType.COMPATIBLE;
  } catch (AvroRuntimeException ambiguousAlias) {
    // It also throws for a branch of a union that it would not choose.
    return null;
  }
}

Schema parse(String text) {
  try {
    return new Schema.Parser().parse(text);
  } catch (RuntimeException | StackOverflowError invalid) {
    return null;
  }
}
