using System.Runtime.InteropServices;
using System.Text;
using RaftKv.Server.Cli.Processes;
using Spectre.Console;

namespace RaftKv.Server.Cli;

/// <summary>
/// Shows frames on the second screen of a terminal until the user presses q or Ctrl-C. Then the terminal is as before.
/// Thread-safe.
/// </summary>
internal sealed class LiveScreen : IDisposable
{
    /// <summary>Second screen, no cursor, no line breaks at the margin; and back.</summary>
    private const string Enter = "\e[?1049h\e[?25l\e[?7l", Leave = "\e[?7h\e[?25h\e[?1049l";

    /// <summary>Cursor to the top; clear the rest of the line; clear the rest of the screen.</summary>
    private const string Home = "\e[H", ClearLine = "\e[K", ClearBelow = "\e[J";

    private readonly Lock _gate = new();
    private readonly IAnsiConsole _console;
    private readonly TerminationSignals _signals = new();
    private readonly CancellationTokenSource _ended;
    private readonly List<PosixSignalRegistration> _registrations = [];
    private Func<IAnsiConsole, IReadOnlyList<string>>? _render;
    private bool _isSuspended;

    public LiveScreen(IAnsiConsole console)
    {
        _console = console;
        _ended = CancellationTokenSource.CreateLinkedTokenSource(_signals.Token);
        if (OperatingSystem.IsLinux())
        {
            _registrations.Add(PosixSignalRegistration.Create(PosixSignal.SIGTSTP, Suspend));
            _registrations.Add(PosixSignalRegistration.Create(PosixSignal.SIGCONT, _ => Resume()));
            _registrations.Add(PosixSignalRegistration.Create(PosixSignal.SIGWINCH, _ => Redraw("")));
        }

        Write(Enter);
        if (!Console.IsInputRedirected)
            new Thread(ReadKeys) { IsBackground = true, Name = "keys" }.Start();
    }

    /// <summary>Cancelled when the user has pressed q, or a signal has arrived.</summary>
    public CancellationToken Ended => _ended.Token;

    /// <summary>True if the output is a terminal that can place text.</summary>
    public static bool IsSupported(IAnsiConsole console) => console.Profile.Out.IsTerminal && console.Profile.Capabilities.Ansi;

    /// <summary>Shows a frame. Its lines are created again when the size of the terminal changes.</summary>
    public void Draw(Func<IAnsiConsole, IReadOnlyList<string>> render)
    {
        lock (_gate)
            _render = render;
        Redraw("");
    }

    public void Dispose()
    {
        _registrations.ForEach(r => r.Dispose());
        Write(Leave);
        _signals.Dispose();
    }

    /// <summary>Gives the terminal back to the shell after Ctrl-Z.</summary>
    private void Suspend(PosixSignalContext signal)
    {
        signal.Cancel = true;
        lock (_gate)
        {
            Write(Leave);
            _isSuspended = true;
        }

        SignalRelay.Suspend();
    }

    private void Resume()
    {
        lock (_gate)
        {
            _isSuspended = false;
            Redraw(Enter);
        }
    }

    /// <summary>Overwrites the previous frame in one write. Clearing the screen first would flicker.</summary>
    private void Redraw(string before)
    {
        lock (_gate)
        {
            if (_isSuspended)
                return;
            var frame = new StringBuilder(before).Append(Home);
            frame.AppendJoin("\r\n", (_render?.Invoke(_console) ?? []).Take(_console.Profile.Height).Select(line => line + ClearLine));
            Write(frame.Append(ClearBelow).ToString());
        }
    }

    private void Write(string text)
    {
        lock (_gate)
        {
            Console.Out.Write(text);
            Console.Out.Flush();
        }
    }

    private void ReadKeys()
    {
        while (Console.ReadKey(intercept: true).Key != ConsoleKey.Q)
        {
        }

        _ended.Cancel();
    }
}
