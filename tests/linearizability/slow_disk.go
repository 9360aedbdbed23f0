package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
)

// slowLeaderLimit is how long a leader with a slow disk may stay. It is generous, for busy machines.
const slowLeaderLimit = 30 * time.Second

// slowDisk delays each fsync of the leader until it has handed over, and for a while after that.
func slowDisk(f *Field) (string, error) {
	if f.single || len(f.Index) < 3 {
		return "", fmt.Errorf("%w: there is no majority without the leader", errSkipped)
	}
	name := f.pick(f.Index)
	delayFile := filepath.Join(f.directory, name+".delay")
	if err := f.leadWithDelayFile(name, delayFile); err != nil {
		return "", err
	}

	delay := []int{500, 2000, 5000}[f.random.IntN(3)]
	if err := os.WriteFile(delayFile, []byte(strconv.Itoa(delay)), 0o644); err != nil {
		return "", err
	}
	began := time.Now()
	err := until(slowLeaderLimit, name+" has handed over", func() error {
		leader, err := f.leader()
		if leader == name {
			return errors.New("it still leads")
		}
		return err
	})
	description := fmt.Sprintf("%s (leader) by %d ms, which handed over after %v", name, delay, since(began))

	f.waitDuringFault()
	return description, errors.Join(err, os.Remove(delayFile))
}

// leadWithDelayFile restarts a node with the library that delays its fsyncs, and makes it the leader.
func (f *Field) leadWithDelayFile(name, delayFile string) error {
	library := filepath.Join(f.directory, "slow_disk.so")
	if _, err := os.Stat(library); err != nil {
		source := filepath.Join(f.root, "tests", "lib", "slow_disk.c")
		if output, err := exec.Command("cc", "-shared", "-fPIC", "-o", library, source).CombinedOutput(); err != nil {
			return fmt.Errorf("could not compile %s: %w: %s", source, err, output)
		}
	}

	if err := errors.Join(f.terminate(name), f.start(name, "LD_PRELOAD="+library, "FSYNC_DELAY_FILE="+delayFile)); err != nil {
		return err
	}
	return until(slowLeaderLimit, name+" is the leader", func() error {
		_, err := f.admin("transfer", name)
		return err
	})
}
