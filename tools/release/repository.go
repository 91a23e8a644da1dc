package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// These paths are relative to the repository.
const (
	recordFile = "tools/release/record.json"
	pageFile   = "docs/reference/guarantees.md"
	// reportDir has the logs of the steps, next to the reports of tools/gotest.
	reportDir = ".cache/test"
	// stateDir has the lock.
	stateDir = ".cache/release"
)

// repository is the root directory of a Git work tree.
type repository string

func findRepository() (repository, error) {
	root, err := repository(".").git("rev-parse", "--show-toplevel")
	return repository(root), err
}

func (r repository) path(elements ...string) string {
	return filepath.Join(string(r), filepath.Join(elements...))
}

func (r repository) git(args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command("git", args...)
	cmd.Dir = string(r)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, strings.TrimSpace(stderr.String()))
	}
	return strings.TrimSpace(string(out)), nil
}

// revision identifies the code that a step tests.
type revision struct {
	commit  string
	isDirty bool
}

// revision returns the current commit. Changes to the two files that this program writes do not make it dirty.
func (r repository) revision() (revision, error) {
	commit, err := r.git("rev-parse", "--short=12", "HEAD")
	if err != nil {
		return revision{}, err
	}
	changes, err := r.git("--no-optional-locks", "status", "--porcelain", "--", ".", ":!"+recordFile, ":!"+pageFile)
	return revision{commit: commit, isDirty: changes != ""}, err
}

// lock prevents two runs from overwriting each other's results. Closing the result, or exiting, releases the lock.
func (r repository) lock() (io.Closer, error) {
	if err := os.MkdirAll(r.path(stateDir), 0o755); err != nil {
		return nil, err
	}
	file, err := os.Create(r.path(stateDir, "lock"))
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = errors.New("the release tier is already running in this work tree")
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func (r repository) readRecord() (Record, error) {
	content, err := os.ReadFile(r.path(recordFile))
	if err != nil {
		return nil, err
	}
	record := Record{}
	if err := json.Unmarshal(content, &record); err != nil {
		return nil, fmt.Errorf("parse %s: %w", recordFile, err)
	}
	return record, nil
}

// writeRecord stores the record and regenerates the table of the documentation. The caller must hold the lock.
func (r repository) writeRecord(all []Step, record Record) error {
	content, err := json.MarshalIndent(record, "", "  ")
	if err != nil {
		return err
	}
	if err := r.replaceFile(recordFile, append(content, '\n')); err != nil {
		return err
	}
	page, err := os.ReadFile(r.path(pageFile))
	if err != nil {
		return err
	}
	updated, err := updatePage(string(page), all, record)
	if err != nil {
		return fmt.Errorf("%s: %w", pageFile, err)
	}
	return r.replaceFile(pageFile, []byte(updated))
}

// replaceFile writes a file atomically, so that a killed run cannot truncate it. The temporary file is next to it,
// because .cache may be on another file system.
func (r repository) replaceFile(name string, content []byte) error {
	temporary := r.path(name + ".tmp")
	if err := os.WriteFile(temporary, content, 0o644); err != nil {
		return err
	}
	return os.Rename(temporary, r.path(name))
}
