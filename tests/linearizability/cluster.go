package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Cluster is real processes with their files in one directory, as tests/local-cluster lays them out: NAME.toml,
// NAME.pid, NAME.log and NAME/.
type Cluster struct {
	Index      []string // names of the index nodes
	Registries []string
	Clients    []*Client // one for each registry process

	root      string // of the repository
	directory string
	binary    string
	single    bool
	peers     map[string]string // of each index node: the address that other processes dial
	listens   map[string]string // of each index node: the address on which it listens
	network   *Network          // the proxies between the processes; nil for a single process
}

// newCluster creates a cluster and starts it.
func newCluster(root, directory, binary string, nodes, registries int, settings []string) (*Cluster, error) {
	c := &Cluster{root: root, directory: directory, binary: binary, peers: map[string]string{}, listens: map[string]string{}}
	arguments := []string{"--nodes", strconv.Itoa(nodes), "--registries", strconv.Itoa(registries)}
	for _, setting := range settings {
		arguments = append(arguments, "--set", setting)
	}
	if err := c.script(nil, "make", arguments...); err != nil {
		return nil, err
	}
	if err := c.read(); err != nil {
		return nil, err
	}
	network, err := newNetwork(c)
	if err != nil {
		return nil, err
	}
	c.network = network
	if err := c.script(nil, "start", c.Index...); err != nil {
		return c, err
	}
	if err := until(20*time.Second, "the cluster is bootstrapped", func() error { return c.script(nil, "init") }); err != nil {
		return c, err
	}
	return c, c.script(nil, "start", c.Registries...)
}

// read takes names and addresses from cluster.json.
func (c *Cluster) read() error {
	var known struct {
		Index    []struct{ Name, Peer, Listen string }
		Registry []struct{ Name, URL string }
	}
	content, err := os.ReadFile(filepath.Join(c.directory, "cluster.json"))
	if err != nil {
		return err
	}
	if err := json.Unmarshal(content, &known); err != nil {
		return err
	}
	for _, node := range known.Index {
		c.Index = append(c.Index, node.Name)
		c.peers[node.Name], c.listens[node.Name] = node.Peer, node.Listen
	}
	for _, registry := range known.Registry {
		c.Registries = append(c.Registries, registry.Name)
		c.Clients = append(c.Clients, newClient(registry.Name, registry.URL))
	}
	return nil
}

// script runs tests/local-cluster, with the given variables added to its environment.
func (c *Cluster) script(environment []string, verb string, arguments ...string) error {
	arguments = append([]string{verb, "--dir", c.directory}, arguments...)
	command := exec.Command(filepath.Join(c.root, "tests", "local-cluster"), arguments...)
	// The registry refuses variables of its own prefix that it does not know.
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "ROADSTEAD_") {
			command.Env = append(command.Env, variable)
		}
	}
	command.Env = append(append(command.Env, "BINARY="+c.binary), environment...)
	// Not a pipe: the processes that the script starts would keep it open.
	output, err := os.CreateTemp(c.directory, "output-")
	if err != nil {
		return err
	}
	defer os.Remove(output.Name())
	defer output.Close()
	command.Stdout, command.Stderr = output, output
	if err := command.Run(); err != nil {
		text, _ := os.ReadFile(output.Name())
		return fmt.Errorf("local-cluster %s: %w: %s", strings.Join(arguments, " "), err, bytes.TrimSpace(text))
	}
	return nil
}

// start starts a process that was stopped.
func (c *Cluster) start(name string, environment ...string) error {
	if c.single {
		return c.startSingle(environment)
	}
	return c.script(environment, "start", name)
}

// terminate stops a process with SIGTERM and waits until it is gone.
func (c *Cluster) terminate(name string) error {
	if err := c.signal(name, syscall.SIGTERM); err != nil {
		return err
	}
	return c.awaitExit(name)
}

// kill stops a process with SIGKILL and waits until it is gone.
func (c *Cluster) kill(name string) error {
	if err := c.signal(name, syscall.SIGKILL); err != nil {
		return err
	}
	return c.awaitExit(name)
}

func (c *Cluster) signal(name string, signal syscall.Signal) error {
	pid, err := c.pid(name)
	if err != nil {
		return err
	}
	return syscall.Kill(pid, signal)
}

func (c *Cluster) pid(name string) (int, error) {
	content, err := os.ReadFile(filepath.Join(c.directory, name+".pid"))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(content)))
}

// awaitExit waits until a process is gone, or is a zombie.
func (c *Cluster) awaitExit(name string) error {
	pid, err := c.pid(name)
	if err != nil {
		return err
	}
	return until(40*time.Second, name+" has stopped", func() error {
		if alive(pid) {
			return errors.New("it is still running, with the threads " + threadStates(pid))
		}
		return nil
	})
}

// threadStates returns the name of each thread of a process, and where it waits in the kernel.
func threadStates(pid int) string {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
	var states []string
	for _, thread := range threads {
		name, _ := os.ReadFile(filepath.Join(thread, "comm"))
		waiting, _ := os.ReadFile(filepath.Join(thread, "wchan"))
		states = append(states, fmt.Sprintf("%s (%s)", bytes.TrimSpace(name), waiting))
	}
	return strings.Join(states, ", ")
}

// alive returns whether a process still holds anything. A process looks like a zombie once its first thread has ended,
// but it keeps its ports until the last one has.
func alive(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	// "PID (name) STATE …": the name may hold anything.
	end := bytes.LastIndexByte(status, ')')
	if end < 0 || len(status) < end+3 || status[end+2] != 'Z' {
		return true
	}
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	return err == nil && len(threads) > 1
}

// wipe removes all data of a node.
func (c *Cluster) wipe(name string) error {
	data := filepath.Join(c.directory, name)
	if err := os.RemoveAll(data); err != nil {
		return err
	}
	return os.Mkdir(data, 0o755)
}

// restore kills all processes, and starts the registry processes again with one index node that has a backup.
func (c *Cluster) restore(backup string) error {
	for _, name := range slices.Concat(c.Index, c.Registries) {
		if err := c.kill(name); err != nil {
			return err
		}
	}
	first := c.Index[0]
	if err := c.wipe(first); err != nil {
		return err
	}
	if _, err := c.command(first, "restore", "--take-over", "--backup", backup); err != nil {
		return err
	}
	return c.script(nil, "start", append([]string{first}, c.Registries...)...)
}

// admin runs `roadstead index …` as the administrator, and returns what it prints.
func (c *Cluster) admin(arguments ...string) ([]byte, error) {
	return c.command("admin", append([]string{"index"}, arguments...)...)
}

// command runs `roadstead …` with the configuration of a process or of the administrator, and returns what it prints.
func (c *Cluster) command(name string, arguments ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	arguments = append(arguments, "--config", filepath.Join(c.directory, name+".toml"))
	command := exec.CommandContext(ctx, c.binary, arguments...)
	var text bytes.Buffer
	command.Stderr = &text
	output, err := command.Output()
	if err != nil {
		return output, fmt.Errorf("roadstead %s: %w: %s", strings.Join(arguments, " "), err, bytes.TrimSpace(text.Bytes()))
	}
	return output, nil
}

// Member is a line of `roadstead index status`.
type Member struct {
	ID      uint64
	Name    string
	Role    string
	Leads   bool
	Answers bool
	Applied *uint64
	End     *uint64
}

// node returns the name of the member's process.
func (m Member) node() string { return strings.Split(m.Name, ":")[0] }

// members returns the table of `roadstead index status`.
func (c *Cluster) members() ([]Member, error) {
	output, failed := c.admin("status", "--json") // it prints the table and fails when there is no leader
	var status struct{ Members []Member }
	if err := json.Unmarshal(output, &status); err != nil {
		return nil, errors.Join(failed, err)
	}
	return status.Members, nil
}

// leader returns the name of the leader.
func (c *Cluster) leader() (string, error) {
	if c.single {
		return c.Index[0], nil
	}
	member, err := c.waitForMember("there is a leader", func(member Member) bool { return member.Leads })
	if err != nil {
		return "", err
	}
	return member.node(), nil
}

// voterID returns the node id of a voter.
func (c *Cluster) voterID(name string) (string, error) {
	member, err := c.waitForMember(name+" is listed as a voter", func(member Member) bool {
		return member.node() == name && member.Role == "voter"
	})
	return fmt.Sprint(member.ID), err
}

// waitForMember waits until a member matches. The table of members is empty while no node answers in time.
func (c *Cluster) waitForMember(condition string, matches func(Member) bool) (Member, error) {
	var found Member
	err := until(20*time.Second, condition, func() error {
		members, err := c.members()
		index := slices.IndexFunc(members, matches)
		if index < 0 {
			return errors.Join(fmt.Errorf("the members are %v", members), err)
		}
		found = members[index]
		return nil
	})
	return found, err
}

// volumeFault matches the messages of a node that stops, that is rebuilt, and that has no peers to be rebuilt from.
var volumeFault = regexp.MustCompile("volume must not be used any more|volume is damaged|no leader is available to rebuild this node")

// wrongVolumes returns the log lines in which nodes report a fault in their own volume, either when they stop or when
// they start.
func (c *Cluster) wrongVolumes() []string {
	var reports []string
	for _, name := range c.Index {
		log, err := os.ReadFile(filepath.Join(c.directory, name+".log"))
		if err != nil {
			return []string{err.Error()}
		}
		for _, line := range strings.Split(string(log), "\n") {
			if volumeFault.MatchString(line) {
				reports = append(reports, name+": "+line)
			}
		}
	}
	return reports
}

// down stops all processes, including paused ones.
func (c *Cluster) down() {
	for _, name := range append(append([]string{}, c.Registries...), c.Index...) {
		if pid, err := c.pid(name); err == nil && alive(pid) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	if c.network != nil {
		c.network.close()
	}
	if !c.single {
		_ = c.script(nil, "down")
	}
}

// until repeats a check until it passes.
func until(limit time.Duration, what string, check func() error) error {
	deadline := time.Now().Add(limit)
	for {
		err := check()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("timed out after %v waiting until %s: %w", limit, what, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
