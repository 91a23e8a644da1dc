//go:build integration

package compat_test

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
)

// renamer maps the UTF-8 constants of a class file to their replacements.
type renamer func(constant string) string

// renameMember renames methods and fields.
func renameMember(from, to string) renamer {
	return func(constant string) string {
		if constant == from {
			return to
		}
		return constant
	}
}

// kafkaLibs returns a copy of a Kafka version's libs directory with the renaming applied to the core jar.
func (r renamer) kafkaLibs(t *testing.T, version string) string {
	return rewriteLibs(t, version, "kafka/Kafka.class", func(name string, content []byte) (string, []byte) {
		if strings.HasSuffix(name, ".class") {
			return name, r.apply(t, content)
		}
		return name, content
	})
}

// rewriter returns the new name and content of a file in a jar. A file with nil content is omitted.
type rewriter func(name string, content []byte) (string, []byte)

// rewriteLibs returns a copy of a Kafka version's libs directory, in which the jars that contain a file are rewritten.
func rewriteLibs(t *testing.T, version, file string, rewrite rewriter) string {
	from, err := artifact.KafkaLibs(version)
	require.NoError(t, err)
	jars, err := os.ReadDir(from)
	require.NoError(t, err)
	to, matches := t.TempDir(), 0
	for _, jar := range jars {
		path := filepath.Join(from, jar.Name())
		if containsFile(t, path, file) {
			matches++
			path = rewriteJar(t, path, rewrite)
		}
		require.NoError(t, os.Symlink(path, filepath.Join(to, jar.Name())))
	}
	require.Positive(t, matches, "jars with %s in %s", file, from)
	return to
}

func containsFile(t *testing.T, jar, file string) bool {
	in, err := zip.OpenReader(jar)
	require.NoError(t, err)
	defer in.Close()
	return slices.ContainsFunc(in.File, func(f *zip.File) bool { return f.Name == file })
}

// rewriteJar copies a jar, passes each file through rewrite, and returns the copy's path.
func rewriteJar(t *testing.T, path string, rewrite rewriter) string {
	in, err := zip.OpenReader(path)
	require.NoError(t, err)
	defer in.Close()
	var jar bytes.Buffer
	out, changed := zip.NewWriter(&jar), false
	for _, entry := range in.File {
		if entry.FileInfo().IsDir() {
			continue
		}
		original, err := fs.ReadFile(in, entry.Name)
		require.NoError(t, err)
		name, content := rewrite(entry.Name, original)
		changed = changed || !bytes.Equal(content, original)
		if content != nil {
			w, err := out.CreateHeader(&zip.FileHeader{Name: name})
			require.NoError(t, err)
			_, err = w.Write(content)
			require.NoError(t, err)
		}
	}
	require.True(t, changed, "no file in %s was changed", path)
	require.NoError(t, out.Close())
	copied := filepath.Join(t.TempDir(), filepath.Base(path))
	require.NoError(t, os.WriteFile(copied, jar.Bytes(), 0o644))
	return copied
}

// apply rewrites a class file's constant pool (JVM Specification, §4.4). Class files contain no absolute positions, so
// a constant may change its length.
func (r renamer) apply(t *testing.T, class []byte) []byte {
	const header, utf8, long, double = 10, 1, 5, 6
	// Sizes of the fixed-length constants by tag, including the tag byte.
	sizes := map[byte]int{3: 5, 4: 5, long: 9, double: 9, 7: 3, 8: 3, 9: 5, 10: 5, 11: 5, 12: 5, 15: 4, 16: 3, 17: 5,
		18: 5, 19: 3, 20: 3}
	renamed := bytes.Clone(class[:header])
	at := header
	for n := int(binary.BigEndian.Uint16(class[header-2:])) - 1; n > 0; n-- {
		tag := class[at]
		size, known := sizes[tag]
		if tag == utf8 {
			size, known = 3+int(binary.BigEndian.Uint16(class[at+1:])), true
			constant := r(string(class[at+3 : at+size]))
			renamed = append(renamed, utf8)
			renamed = binary.BigEndian.AppendUint16(renamed, uint16(len(constant)))
			renamed = append(renamed, constant...)
		} else {
			renamed = append(renamed, class[at:at+size]...)
		}
		if !known {
			t.Fatalf("unknown constant pool tag %d", tag)
		}
		if tag == long || tag == double {
			n-- // These occupy two pool entries.
		}
		at += size
	}
	return append(renamed, class[at:]...)
}
