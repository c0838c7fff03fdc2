import { shortCases, testRoundTrips } from './round-trip-property.ts'

testRoundTrips(0, shortCases)
