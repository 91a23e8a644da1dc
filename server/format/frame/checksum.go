package frame

import "sync"

// This file combines checksums. A CRC is a polynomial, modulo the CRC's own polynomial. The CRC of A followed by B is
// shift(CRC(A), len(B)) XOR CRC(B), where shift(c, n) multiplies c by x^(8n). See "Checksums" in
// docs/reference/format.md.

// castagnoli is the polynomial of CRC-32C with reversed bits: bit 31 is x^0.
const castagnoli = 0x82f63b78

// shiftTables holds precomputed shifts. Table k shifts a checksum by 2^k bytes, with one lookup for each of the
// checksum's four bytes: entry [k][i][b] is b<<(8*i) times x^(8*2^k), modulo the polynomial.
//
// The polynomial is x+1 times a primitive polynomial of degree 31, so x^(2^31) = x and the tables repeat after 31.
type shiftTables [31][4][256]uint32

// tables returns the shiftTables, and builds them on first use. That takes 0.1 ms and 124 KiB. The sections of a frame
// use only the first 12 KiB or so.
var tables = sync.OnceValue(func() *shiftTables {
	t := new(shiftTables)
	power := uint32(1 << 23) // x^8: one byte
	for k := range t {
		for i := range 4 {
			for bit := range 8 {
				product := multiply(power, 1<<(8*i+bit))
				// Multiplication is linear, so the entries with this highest bit follow from the smaller entries.
				for b := range 1 << bit {
					t[k][i][1<<bit|b] = product ^ t[k][i][b]
				}
			}
		}
		power = multiply(power, power)
	}
	return t
})

// multiply returns a*b modulo the polynomial.
func multiply(a, b uint32) uint32 {
	var product uint32
	for ; a != 0; a <<= 1 {
		if a&(1<<31) != 0 {
			product ^= b
		}
		// Multiply b by x, and subtract the polynomial if the degree overflows.
		b = b>>1 ^ castagnoli*(b&1)
	}
	return product
}

// CombineChecksums returns the CRC-32C of the concatenation of two byte sequences, given the CRC-32C of each and the
// length of the second. It takes nanoseconds, so the sections need not be read again for the frame's checksum.
func CombineChecksums(crc1, crc2 uint32, len2 int64) uint32 {
	t := tables()
	// Shift crc1 by 2^k bytes for each bit k that is set in len2.
	for k := 0; len2 > 0; k++ {
		if len2&1 != 0 {
			s := &t[k%len(t)]
			crc1 = s[0][byte(crc1)] ^ s[1][byte(crc1>>8)] ^ s[2][byte(crc1>>16)] ^ s[3][byte(crc1>>24)]
		}
		len2 >>= 1
	}
	return crc1 ^ crc2
}
