// The broker settings of tables.

export const tableSettings = {
  tablesBytesMax: {
    type: 'number',
    default: 2 ** 30,
    unit: 'bytes',
    doc: 'size of all tables: keys, values and 32 bytes per row',
    limit: 'writes that add bytes get `LIMIT_EXCEEDED`',
  },
} as const
