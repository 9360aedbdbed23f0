package main

import (
	"strconv"

	"github.com/anishathalye/porcupine"
)

// Register is the model of one key, which its history must follow.
type Register struct {
	porcupine.Model
	needed func([]Operation) []Operation // selects the operations that decide the verdict; nil selects all
}

// tag is the model of one (repository, tag): a register with compare-and-set that can be deleted. Its state is the
// digest that the tag names, or the empty string when there is no such tag.
//
// An operation of unknown outcome may or may not take effect at the point at which it is linearized. If it never took
// effect, it comes after everything else, since it returns at the end of time.
var tag = Register{needed: withoutSpare, Model: porcupine.Model{
	Init: func() interface{} { return "" },
	Step: func(state, input, _ interface{}) (bool, interface{}) {
		return step(state.(string), input.(Operation))
	},
	DescribeOperation: func(input, _ interface{}) string { return input.(Operation).String() },
	DescribeState: func(state interface{}) string {
		if state == "" {
			return "absent"
		}
		return short(state.(string))
	},
}}

// step returns whether a tag in the given state could have answered like this, and its state afterwards.
func step(state string, o Operation) (bool, string) {
	switch o.Outcome {
	case Done:
		switch o.Kind {
		case Get, Head:
			return state == o.Found, state
		case Delete:
			return state != "", ""
		default:
			return o.allowed(state), o.Value
		}
	case Absent:
		return state == "", state
	case Refused:
		return !o.allowed(state) && state == o.Found, state
	case Unknown:
		return true, o.effect(state)
	}
	return false, state
}

// allowed returns whether the condition of a write holds.
func (o Operation) allowed(state string) bool {
	switch o.Kind {
	case Replace:
		return state == o.Expected
	case Create:
		return state == ""
	default:
		return true
	}
}

// effect returns the state after a write that took effect, with or without an answer.
func (o Operation) effect(state string) string {
	if !o.allowed(state) {
		return state
	}
	return o.Value // empty for a DELETE
}

// mirroredTag is the model of a tag in a mirror. Its state is a version of the upstream's tag, which Found of a read has as
// a number. Any read may move it to a later version, but none to an earlier one.
var mirroredTag = Register{Model: porcupine.Model{
	Init: func() interface{} { return 0 },
	Step: func(state, input, _ interface{}) (bool, interface{}) {
		version, err := strconv.Atoi(input.(Operation).Found)
		return err == nil && version >= state.(int), version
	},
	DescribeOperation: func(input, _ interface{}) string { return input.(Operation).String() },
}}

// password is the model of an account's password: a register. Its state is the password, or the empty string before the
// account is created. A successful login tells what the password is, a failed one only what it is not. A change by the
// users themselves (Expected is the password that they used) tells both: it takes effect only if that is the password
// at that moment.
var password = Register{Model: porcupine.Model{
	Init: func() interface{} { return "" },
	Step: func(state, input, _ interface{}) (bool, interface{}) {
		o := input.(Operation)
		mayChange := o.Expected == "" || state == o.Expected
		switch {
		case o.Kind == Change && o.Outcome == Done:
			return mayChange, o.Value
		case o.Kind == Change && o.Outcome == Wrong:
			return !mayChange, state
		case o.Kind == Change && o.Outcome == Unknown && mayChange:
			return true, o.Value
		case o.Kind == Change && o.Outcome == Unknown:
			return true, state
		case o.Kind == Try && o.Outcome == Done:
			return state == o.Value, state
		case o.Kind == Try && o.Outcome == Wrong:
			return state != o.Value, state
		}
		return false, state
	},
	DescribeOperation: func(input, _ interface{}) string { return input.(Operation).String() },
	DescribeState:     func(state interface{}) string { return state.(string) },
}}
