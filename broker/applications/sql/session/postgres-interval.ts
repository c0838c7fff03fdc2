// From DuckDB's text of an interval to PostgreSQL's, for results and for casts.

/** PostgreSQL has a singular only for 1, and writes the sign of a field that follows a negative one. */
export function intervalToText(cell: string): string {
  return cell
    .replace('month', 'mon')
    .replace(/-1 (year|mon|day)\b/g, '$&s')
    .replace(/(?<=-\d+ [a-z]+ )\d/g, '+$&')
}
