// Finds the program of the server, and runs it.

package lockmgrtest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

const startMax = 2 * time.Minute

func findServer() (string, error) {
	if named := os.Getenv("LOCKMGR_SERVER"); named != "" {
		return exec.LookPath(named)
	}
	folder, err := os.Getwd()
	for below := ""; err == nil && folder != below; below, folder = folder, filepath.Dir(folder) {
		if program, err := exec.LookPath(filepath.Join(folder, "node_modules", ".bin", "lockmgr")); err == nil {
			return program, nil
		}
	}
	return exec.LookPath("lockmgr")
}

// serve returns the URL of a new node. It passes cleanup the functions that stop the node.
func serve(cleanup func(func())) (string, error) {
	program, err := findServer()
	if err != nil {
		return "", fmt.Errorf("cannot find the program lockmgr (%w): unpack its archive, and set LOCKMGR_SERVER to "+
			"its bin/lockmgr (`npm run archive` in a checkout of lockmgr writes the archive to dist/release)", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cleanup(cancel)
	// A database keeps its fences, so each node must issue higher tokens than the nodes of earlier tests.
	server := exec.CommandContext(ctx, program, "serve", "--dev", "--first-token=clock")
	var log bytes.Buffer
	server.Stderr, server.WaitDelay = &log, waitMax
	server.Cancel = func() error {
		if server.Process.Signal(syscall.SIGTERM) != nil { // Windows has no such signal.
			return server.Process.Kill()
		}
		return nil
	}
	stdout, err := server.StdoutPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		return "", fmt.Errorf("cannot run %s: %w", program, err)
	}
	stop := func() {
		cancel()
		_ = server.Wait() // It always fails after cancel.
	}
	limit := time.AfterFunc(startMax, cancel)
	line, _ := bufio.NewReader(stdout).ReadBytes('\n')
	limit.Stop()
	var address struct{ HTTP string }
	if json.Unmarshal(line, &address) != nil || address.HTTP == "" {
		stop()
		return "", fmt.Errorf("`%s` ended, or printed no address within %v:\n%s%s", server, startMax, line, &log)
	}
	cleanup(stop)
	return address.HTTP, nil
}
