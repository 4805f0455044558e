// Package circlettest starts real, empty Circlet clusters for tests.
//
// It runs the program in the variable CIRCLET_BIN, or else circlet on the PATH. It does not import the client,
// so it works under any module path.
package circlettest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"
)

// Cluster keeps its data in memory, listens on free loopback ports, and ends with the test's process at the latest.
type Cluster struct {
	URL, AdminURL string   // Neither needs a token.
	Replicas      []string // The nodes' names: storage-0, storage-1 and so on.

	turn    sync.Mutex // Replies have no ids, so one command runs at a time.
	stdin   io.WriteCloser
	kill    func()
	replies chan reply // Closed when the process has ended.
	ended   error
}

type reply struct {
	Result, Logged json.RawMessage
	Error          string
}

// Option changes a cluster.
type Option func(start map[string]any)

// WithReplicas sets the number of storage nodes, from 3 (the default) to 16. Each key is stored on three of them.
func WithReplicas(count int) Option {
	return func(start map[string]any) { start["replicaCount"] = count }
}

// Start returns a cluster that ends with the test. It fails the test if it cannot start one.
func Start(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	cluster, err := New(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return cluster
}

// New is Start for TestMain. Call Close afterwards.
func New(options ...Option) (*Cluster, error) {
	c, err := launch(cmp.Or(os.Getenv("CIRCLET_BIN"), "circlet"))
	if err != nil {
		return nil, fmt.Errorf("circlettest: %w. Unpack Circlet's archive as docs/install.md says, "+
			"and put its circlet on the PATH, or set CIRCLET_BIN to that program's absolute path", err)
	}
	start := map[string]any{"kind": "start"}
	for _, option := range options {
		option(start)
	}
	if err := c.run(start, c); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// StopReplica stops a node, which keeps its data. It returns when the coordinator has noticed.
func (c *Cluster) StopReplica(name string) error {
	return c.run(map[string]any{"kind": "stopReplica", "name": name}, nil)
}

// StartReplica returns when a stopped node serves again and has received its hints.
func (c *Cluster) StartReplica(name string) error {
	return c.run(map[string]any{"kind": "startReplica", "name": name}, nil)
}

// Close ends the cluster and discards its data. Further calls do nothing.
func (c *Cluster) Close() {
	// CIRCLET_BIN may be a wrapper, whose child a kill would miss. The cluster ends when its input does.
	c.stdin.Close()
	defer time.AfterFunc(5*time.Second, c.kill).Stop()
	for range c.replies {
	}
}

func launch(program string) (*Cluster, error) {
	var stderr bytes.Buffer
	process := exec.Command(program, "test-cluster")
	process.Stderr, process.WaitDelay = &stderr, time.Second
	stdin, stdinErr := process.StdinPipe()
	stdout, stdoutErr := process.StdoutPipe()
	if err := errors.Join(stdinErr, stdoutErr); err != nil {
		return nil, err
	}
	if err := process.Start(); err != nil {
		return nil, err
	}
	c := &Cluster{stdin: stdin, replies: make(chan reply)}
	c.kill = func() {
		process.Process.Kill() // It fails only if the process has ended.
		stdout.Close()
	}
	// The cluster would block on a full pipe, so this also reads between commands.
	go func() {
		defer close(c.replies)
		var err error
		for lines := json.NewDecoder(stdout); err == nil; {
			var line reply
			if err = lines.Decode(&line); err == nil && line.Logged == nil {
				c.replies <- line
			}
		}
		if err == io.EOF {
			err = nil
		} else {
			c.kill()
		}
		exit := cmp.Or(err, process.Wait(), errors.New("exit status 0"))
		c.ended = fmt.Errorf("circlettest: %s test-cluster has ended: %w\n%s", program, exit, &stderr)
	}()
	return c, nil
}

func (c *Cluster) run(command map[string]any, result any) error {
	c.turn.Lock()
	defer c.turn.Unlock()
	// A write fails only if the process is ending, and c.ended then has the cause.
	json.NewEncoder(c.stdin).Encode(command)
	line, ok := <-c.replies
	switch {
	case !ok:
		return c.ended
	case line.Error != "":
		return errors.New("circlettest: " + line.Error)
	case result == nil:
		return nil
	}
	return json.Unmarshal(line.Result, result)
}
