// Checks with Porcupine whether histories are linearizable. Reads operations from standard input, one JSON object a
// line (the Operation of src/tools/chaos/history.rs), and checks those on each object by themselves. If the operations on an
// object could not have happened in any order, prints a line and writes a visualization to the given directory. Exits
// with 1 if there was such an object, and with 2 if one could not be checked.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"
)

// Timeout for one object. The history of a correct quorum takes far less.
const patience = 60 * time.Second

type operation struct {
	Client  int    `json:"client"`
	Object  string `json:"object"`
	Era     int64  `json:"era"`
	Action  string `json:"action"`
	Outcome string `json:"outcome"`
	Value   *int64 `json:"value"`
	Start   int64  `json:"start_us"`
	End     int64  `json:"end_us"`
	// Among the creations, or the deletions, of unknown outcome: how many began earlier.
	rank int
}

// The state of an object, and how many creations and deletions of unknown outcome have taken effect.
type progress struct {
	state            int64
	created, deleted int
}

// The operations on one kind of object: whether each is possible in a state, and the state that it leads to. Models
// are deterministic. An operation of unknown outcome takes effect wherever it is placed, which may be after all
// others.
type model struct {
	initial int64
	actions map[string]func(state int64, op operation) (bool, int64)
}

const nothing = -1

var register = model{nothing, map[string]func(int64, operation) (bool, int64){
	"write": func(_ int64, op operation) (bool, int64) { return true, *op.Value },
	"read": func(state int64, op operation) (bool, int64) {
		if op.Value == nil {
			return state == nothing, state
		}
		return state == *op.Value, state
	},
}}

// A member of a set: 1 while it is in the set. A refusal says as much as a success.
var member = model{0, map[string]func(int64, operation) (bool, int64){
	"create": func(state int64, op operation) (bool, int64) {
		return possible(op, state == 0), 1
	},
	"delete": func(state int64, op operation) (bool, int64) {
		return possible(op, state == 1), 0
	},
}}

// Blocks of ids. Some are never seen here, because other clients allocate blocks too. But no block may come after a
// later one.
const blockSize = 1000

var counter = model{0, map[string]func(int64, operation) (bool, int64){
	"allocate": func(state int64, op operation) (bool, int64) {
		return *op.Value >= state, *op.Value + blockSize
	},
}}

var models = map[string]model{
	"write": register, "read": register,
	"create": member, "delete": member,
	"allocate": counter,
}

func possible(op operation, changes bool) bool {
	switch op.Outcome {
	case "done":
		return changes
	case "refused":
		return !changes
	}
	return true
}

// Whether an operation had an effect, may have had one, or says something about the object.
func counts(op operation) bool {
	switch op.Outcome {
	case "done", "refused":
		return true
	case "unknown":
		return op.Action != "read" && op.Action != "allocate"
	}
	return false
}

func main() {
	objects, err := read()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	names := make([]string, 0, len(objects))
	for name := range objects {
		names = append(names, name)
	}
	sort.Strings(names)
	status, operations := 0, 0
	for _, name := range names {
		operations += len(objects[name])
		if code := check(name, objects[name]); code > status {
			status = code
		}
	}
	fmt.Printf("%d operations on %d objects\n", operations, len(objects))
	os.Exit(status)
}

// Returns the operations on each object. Those of different eras are checked separately, which keeps histories short.
func read() (map[string][]operation, error) {
	objects := map[string][]operation{}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var op operation
		if err := json.Unmarshal(lines.Bytes(), &op); err != nil {
			return nil, fmt.Errorf("%w in: %s", err, lines.Text())
		}
		if _, known := models[op.Action]; !known {
			return nil, fmt.Errorf("unknown action in: %s", lines.Text())
		}
		if counts(op) {
			name := fmt.Sprintf("%s of era %d", op.Object, op.Era)
			objects[name] = append(objects[name], op)
		}
	}
	return objects, lines.Err()
}

// The search would try every subset of the operations of unknown outcome. Two rules prevent that, and change no result.
// A write that no read has seen can come after all others, so it is dropped. Creations differ only in their start, so
// they take effect in that order; the same holds for deletions.
func reduce(operations []operation) []operation {
	seen := map[int64]bool{}
	for _, op := range operations {
		if op.Action == "read" && op.Value != nil {
			seen[*op.Value] = true
		}
	}
	sort.SliceStable(operations, func(i, j int) bool { return operations[i].Start < operations[j].Start })
	var kept []operation
	ranks := map[string]int{}
	for _, op := range operations {
		if op.Outcome == "unknown" {
			if op.Action == "write" && !seen[*op.Value] {
				continue
			}
			op.rank = ranks[op.Action]
			ranks[op.Action]++
		}
		kept = append(kept, op)
	}
	return kept
}

// Counts an operation. Returns false if another one has to take effect first.
func (at *progress) admit(op operation) bool {
	switch {
	case op.Outcome == "unknown" && op.Action == "create":
		at.created++
		return at.created == op.rank+1
	case op.Outcome == "unknown" && op.Action == "delete":
		at.deleted++
		return at.deleted == op.rank+1
	}
	return true
}

func check(name string, operations []operation) int {
	var history []porcupine.Operation
	for _, op := range reduce(operations) {
		end := op.End
		if op.Outcome == "unknown" {
			end = math.MaxInt64
		}
		history = append(history, porcupine.Operation{
			ClientId: op.Client, Input: op, Call: op.Start, Return: end,
		})
	}
	of := models[operations[0].Action]
	checked := porcupine.Model{
		Init: func() interface{} { return progress{state: of.initial} },
		Step: func(state, input, _ interface{}) (bool, interface{}) {
			op, at := input.(operation), state.(progress)
			allowed, next := of.actions[op.Action](at.state, op)
			allowed = at.admit(op) && allowed
			at.state = next
			return allowed, at
		},
		DescribeOperation: func(input, _ interface{}) string {
			op := input.(operation)
			if op.Value == nil {
				return fmt.Sprintf("%s: %s", op.Action, op.Outcome)
			}
			return fmt.Sprintf("%s %d: %s", op.Action, *op.Value, op.Outcome)
		},
		DescribeState: func(state interface{}) string { return fmt.Sprint(state.(progress).state) },
	}
	result, info := porcupine.CheckOperationsVerbose(checked, history, patience)
	switch result {
	case porcupine.Ok:
		return 0
	case porcupine.Illegal:
		fmt.Printf("%s is not linearizable: %s\n", name, draw(checked, info, name))
		return 1
	}
	fmt.Printf("%s: %d operations could not be checked within %s\n", name, len(history), patience)
	return 2
}

// Writes Porcupine's visualization as an HTML page, and returns its path.
func draw(checked porcupine.Model, info porcupine.LinearizationInfo, name string) string {
	if len(os.Args) < 2 {
		return "give a directory for a picture"
	}
	file := filepath.Join(os.Args[1], name+".html")
	if err := porcupine.VisualizePath(checked, info, file); err != nil {
		return err.Error()
	}
	return file
}
