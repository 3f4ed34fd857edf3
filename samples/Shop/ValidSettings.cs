using Microsoft.Extensions.Options;

namespace RaftKv.Samples.Shop;

/// <summary>The last settings that could be read. A mistyped key reaches all instances at once, and must not close the shop.</summary>
internal sealed class ValidSettings(IOptionsMonitor<ShopSettings> monitor)
{
    private ShopSettings _last = new();

    public ShopSettings Current
    {
        get
        {
            try
            {
                return _last = monitor.CurrentValue;
            }
            catch (InvalidOperationException)
            {
                return _last;
            }
        }
    }
}
