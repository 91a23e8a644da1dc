//go:build integration

package compat_test

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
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

// renameClass renames a class and its nested classes. Names are in internal form, with slashes.
func renameClass(from, to string) renamer {
	name := regexp.MustCompile(`(^|L)` + regexp.QuoteMeta(from) + `($|[;$])`)
	return func(constant string) string { return name.ReplaceAllString(constant, "${1}"+to+"${2}") }
}

// kafkaLibs returns a copy of a Kafka version's libs directory with the renaming applied to the core jar.
func (r renamer) kafkaLibs(t *testing.T, version string) string {
	from, err := artifact.KafkaLibs(version)
	require.NoError(t, err)
	jars, err := os.ReadDir(from)
	require.NoError(t, err)
	to, coreJars := t.TempDir(), 0
	for _, jar := range jars {
		path := filepath.Join(from, jar.Name())
		if strings.HasPrefix(jar.Name(), "kafka_") {
			coreJars++
			path = rewriteJar(t, path, func(name string, class []byte) (string, []byte) { return r(name), r.apply(t, class) })
		}
		require.NoError(t, os.Symlink(path, filepath.Join(to, jar.Name())))
	}
	require.Equal(t, 1, coreJars, "core jars in %s", from)
	return to
}

// rewriteJar copies a jar, passes each class through rewrite, and returns the copy's path. A nil class is omitted.
func rewriteJar(t *testing.T, path string, rewrite func(name string, class []byte) (string, []byte)) string {
	in, err := zip.OpenReader(path)
	require.NoError(t, err)
	defer in.Close()
	var jar bytes.Buffer
	out, changed := zip.NewWriter(&jar), false
	for _, entry := range in.File {
		if entry.FileInfo().IsDir() {
			continue
		}
		name, isClass := strings.CutSuffix(entry.Name, ".class")
		if !isClass {
			require.NoError(t, out.Copy(entry))
			continue
		}
		original, err := fs.ReadFile(in, entry.Name)
		require.NoError(t, err)
		name, class := rewrite(name, original)
		changed = changed || !bytes.Equal(class, original)
		if class != nil {
			w, err := out.CreateHeader(&zip.FileHeader{Name: name + ".class"})
			require.NoError(t, err)
			_, err = w.Write(class)
			require.NoError(t, err)
		}
	}
	require.True(t, changed, "no class in %s was changed", path)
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
