using RaftKv.Hosting;

namespace RaftKv.Tests.Unit;

internal static class FirstLevel
{
    extension(RaftKvOptions options)
    {
        /// <summary>Founds the cluster without a feature level, and keeps it so until the test upgrades it.</summary>
        public bool KeepsFirstLevel
        {
            get => options.ManualUpgrade && options.FoundingLevel == 0;
            set => (options.ManualUpgrade, options.FoundingLevel) = (value, value ? 0 : null);
        }
    }
}
