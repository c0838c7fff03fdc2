// The Protobuf types that Confluent's serializers never register as references.

import type { DescFile } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'

const message = (name: string, ...fields: string[]): string =>
  `message ${name} { ${fields.map((field, i) => `${field} = ${i + 1};`).join(' ')} }`

const enumeration = (name: string, symbols: string): string =>
  `enum ${name} { ${symbols
    .split(' ')
    .map((symbol, i) => `${symbol} = ${i};`)
    .join(' ')} }`

const all = (type: string, names: string): string[] =>
  names.split(' ').map(name => `${type} ${name}`)

/** One file for each type, named after it. */
const files = (name: string, ...types: string[]): [string, string][] =>
  types.map(type => {
    const words = (type.split(' ')[1] as string).split(/(?=[A-Z])/)
    const isOneWord = /^(Date|Day|Lat|Time)$/.test(words[0] as string)
    const path = `${name.replace('.', '/')}/${words.join(isOneWord ? '' : '_').toLowerCase()}.proto`
    return [path, file(name, type)]
  })

function file(name: string, body: string): string {
  const used = new Set(body.match(/(?<=google\.protobuf\.)\w+/g))
  const imports = wellKnownFiles
    .filter(({ messages }) => messages.some(each => used.has(each.name)))
    .map(({ proto }) => `import "${proto.name}";`)
  return `syntax = "proto3"; package ${name}; ${imports.join(' ')} ${body}`
}

const meta = [
  message(
    'Meta',
    'string doc',
    'map<string, string> params',
    'repeated string tags',
    'repeated Rule rules',
  ),
  message('Rule', ...all('string', 'name doc expr sql')),
  ...['File', 'Message', 'Field', 'Enum', 'EnumValue'].map(name => {
    const option = `${name.replace('Value', '_value').toLowerCase()}_meta`
    return `extend google.protobuf.${name}Options { Meta ${option} = 1088; }`
  }),
]

/** The files of `google.protobuf`. */
export const wellKnownFiles: readonly DescFile[] = Object.entries(wkt).flatMap(([name, each]) =>
  name.startsWith('file_') ? [each as DescFile] : [],
)

/** The `.proto` text of the others, by path. Fields are numbered from 1 and enum values from 0. */
export const builtinFiles: ReadonlyMap<string, string> = new Map([
  ['confluent/meta.proto', file('confluent', meta.join(' '))],
  ...files(
    'confluent.type',
    message('Decimal', 'bytes value', 'uint32 precision', 'int32 scale'),
    message('Variant', 'bytes metadata', 'bytes value'),
  ),
  // Older clients have this path.
  [
    'confluent/types/decimal.proto',
    file('confluent.type', 'import public "confluent/type/decimal.proto";'),
  ],
  ...files(
    'google.type',
    enumeration(
      'CalendarPeriod',
      'CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR',
    ),
    message('Color', ...all('float', 'red green blue'), 'google.protobuf.FloatValue alpha'),
    message('Date', ...all('int32', 'year month day')),
    message(
      'DateTime',
      ...all('int32', 'year month day hours minutes seconds nanos'),
      'google.protobuf.Duration utc_offset',
      'TimeZone time_zone',
    ) + message('TimeZone', ...all('string', 'id version')),
    enumeration(
      'DayOfWeek',
      'DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY',
    ),
    message('Decimal', 'string value'),
    message('Expr', ...all('string', 'expression title description location')),
    message('Fraction', ...all('int64', 'numerator denominator')),
    message('Interval', ...all('google.protobuf.Timestamp', 'start_time end_time')),
    message('LatLng', ...all('double', 'latitude longitude')),
    message('LocalizedText', ...all('string', 'text language_code')),
    message('Money', 'string currency_code', 'int64 units', 'int32 nanos'),
    enumeration(
      'Month',
      'MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER',
    ),
    `message PhoneNumber {
      ${message('ShortCode', ...all('string', 'region_code number'))}
      oneof kind { string e164_number = 1; ShortCode short_code = 2; }
      string extension = 3;
    }`,
    message(
      'PostalAddress',
      'int32 revision',
      ...all(
        'string',
        'region_code language_code postal_code sorting_code administrative_area locality sublocality',
      ),
      ...all('repeated string', 'address_lines recipients'),
      'string organization',
    ),
    message('Quaternion', ...all('double', 'x y z w')),
    message('TimeOfDay', ...all('int32', 'hours minutes seconds nanos')),
  ),
])
