package circlettest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"circlet"
)

func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

func TestAClusterLosesAndRegainsItsQuorumAndEndsOnClose(t *testing.T) {
	cluster := Start(t)
	client, err := circlet.New(circlet.Config{URLs: []string{cluster.URL}})
	if err != nil {
		t.Fatal(err)
	}
	keys := circlet.NewAtomic[int](client, "b")
	set := func(limit time.Duration) error {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		return keys.Set(ctx, "k", 1)
	}
	if err := errors.Join(cluster.StopReplica(cluster.Replicas[0]), cluster.StopReplica(cluster.Replicas[1])); err != nil {
		t.Fatal(err)
	}
	expectError(t, set(2*time.Second), "quorum_unavailable")
	if err := errors.Join(cluster.StartReplica("storage-0"), set(time.Minute)); err != nil {
		t.Fatal(err)
	}
	expectError(t, cluster.StopReplica("nobody"), "nobody")
	cluster.Close()
	expectError(t, cluster.StopReplica("storage-0"), "has ended: exit status 0")
}

func TestAFailedStartSaysWhy(t *testing.T) {
	_, err := New(WithReplicas(2))
	expectError(t, err, "from 3 to 16, not 2")

	program := filepath.Join(t.TempDir(), "program")
	t.Setenv("CIRCLET_BIN", program)
	for script, text := range map[string]string{
		"echo unknown command >&2; exit 2":                      "exit status 2\nunknown command",
		"echo Welcome; exec cat":                                "invalid character",
		`echo '{"logged":{}}'; echo '{"error":"full"}'; read _`: "circlettest: full",
	} {
		if err := os.WriteFile(program, []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
		_, err = New()
		expectError(t, err, text)
	}

	t.Setenv("CIRCLET_BIN", "")
	t.Setenv("PATH", t.TempDir())
	_, err = New()
	expectError(t, err, "docs/install.md")
}
