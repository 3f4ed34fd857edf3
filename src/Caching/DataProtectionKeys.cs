using System.Xml.Linq;
using Microsoft.AspNetCore.DataProtection.Repositories;
using RaftKv.Hosting;

namespace RaftKv.Caching;

/// <summary>
/// The key ring of Data Protection, in a <see cref="KeyRingStore"/>. The calls block: Data Protection has no other ones, and keeps the
/// key ring in memory for a day.
/// </summary>
/// <remarks>
/// Invariant: instances that start at once create one key: <c>DataProtectionKeysTests</c>. Each of them finds the key ring empty and
/// stores a key. Only the first key is stored. Data Protection reads the ring again after it has stored a key, and uses the key that it finds.
/// </remarks>
internal sealed class DataProtectionKeys(KeyRingStore store) : IDeletableXmlRepository
{
    private const ulong NotEmpty = ulong.MaxValue;

    // The store's turn before the last read, if that found the ring empty.
    private ulong _turn = NotEmpty;

    public KeyRingStore Store => store;

    public IReadOnlyCollection<XElement> GetAllElements()
    {
        var turn = SynchronousCall.Run(store.ReadTurnAsync);
        var stored = SynchronousCall.Run(store.ReadAsync);
        Volatile.Write(ref _turn, stored.Count == 0 ? turn : NotEmpty);
        return stored.ConvertAll(XElement.Parse);
    }

    public void StoreElement(XElement element, string friendlyName)
    {
        ArgumentNullException.ThrowIfNull(element);
        var turn = Interlocked.Exchange(ref _turn, NotEmpty);
        var isFirst = turn != NotEmpty && element.Name.LocalName == "key";
        SynchronousCall.Run(() => store.AddAsync(element.ToString(SaveOptions.DisableFormatting), isFirst ? turn : null));
        try
        {
            SynchronousCall.Run(() => store.RepairAsync(default));
        }
        catch (RaftKvException)
        {
            // The element is stored. The watch writes its copy when the tenant is available again.
        }
    }

    /// <summary>Deletes the chosen elements in their order. Stops at the first failure: a revocation must not end before its key.</summary>
    public bool DeleteElements(Action<IReadOnlyCollection<IDeletableElement>> chooseElements)
    {
        ArgumentNullException.ThrowIfNull(chooseElements);
        var stored = SynchronousCall.Run(store.ReadAsync).ConvertAll(text => new StoredElement(text));
        chooseElements(stored);
        try
        {
            foreach (var chosen in stored.Where(s => s.DeletionOrder is not null).OrderBy(s => s.DeletionOrder))
                SynchronousCall.Run(() => store.DeleteAsync(chosen.Text));
            SynchronousCall.Run(() => store.RepairAsync(default));
            return true;
        }
        catch (RaftKvException)
        {
            return false;
        }
    }

    private sealed class StoredElement(string text) : IDeletableElement
    {
        public string Text { get; } = text;

        public XElement Element { get; } = XElement.Parse(text);

        public int? DeletionOrder { get; set; }
    }
}
