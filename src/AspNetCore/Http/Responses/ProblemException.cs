using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Http;

/// <summary>Refuses a request.</summary>
internal sealed class ProblemException(Problem problem) : RaftKvException(problem.Detail)
{
    public ProblemException(ProblemCode code, string detail)
        : this(new Problem(code, detail))
    {
    }

    public Problem Problem { get; } = problem;
}
