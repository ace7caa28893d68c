package subcmd

import (
	"context"
	"io"
	"os/exec"
	"slices"
)

// NewCommand returns a command with its environment: that of doozer, what leads the command to the same
// cluster, and env.
func (inv *Invocation) NewCommand(ctx context.Context, argv, env []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = slices.Concat(inv.File.Environ(), env)
	return cmd
}

// RunCommand runs the command of a hook until it ends.
func (inv *Invocation) RunCommand(ctx context.Context, h Hook, argv, env []string, stdin io.Reader) error {
	return inv.RunCommandWith(ctx, h, argv, env, stdin, inv.Runner.Run)
}

// RunCommandWith is RunCommand with a function in place of Runner.Run.
func (inv *Invocation) RunCommandWith(
	ctx context.Context, h Hook, argv, env []string, stdin io.Reader, run func(context.Context, *exec.Cmd) error,
) error {
	if err := inv.Out.Flush(); err != nil {
		return err
	}
	return inv.RunHook(ctx, h, func(ctx context.Context) error {
		cmd := inv.NewCommand(ctx, argv, env)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, inv.stdout, inv.Errs
		return run(ctx, cmd)
	})
}

// RunGiven runs the command that doozer was asked to run. If the command fails, doozer prints
// nothing, and ends in the same way.
func (inv *Invocation) RunGiven(ctx context.Context, env []string) error {
	if err := inv.Out.Flush(); err != nil {
		return err
	}
	cmd := inv.NewCommand(ctx, inv.Command, env)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = inv.In, inv.stdout, inv.Errs
	return inv.Runner.RunGiven(ctx, cmd)
}
